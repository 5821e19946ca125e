package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/node"
)

// TestTablesFit: whatever the names and numbers are, a table fits a terminal, and nothing of it is lost with --wide.
func TestTablesFit(t *testing.T) {
	name := func(of string) string { return of + "-" + strings.Repeat("very.long.", 12) + "example.internal:17946" }
	large, seconds := int64(1)<<53, 987654321.987
	member := node.MemberStatus{
		ID: name("n1"), State: "leaving", Peer: name("peer"), Link: "connecting", Listed: true, HeardSecs: &seconds, AcknowledgedSecs: &seconds,
		Status: &node.Status{
			ID: name("n1"), Epoch: "0123456789abcdef", Partitions: 65536, Copies: 65536, Groups: int(large), Incarnation: uint64(large), UptimeSecs: seconds,
			Policies: "file /etc/" + name("limits") + " (08c13fd2)", AuthoritySecs: &seconds,
		},
	}
	silent := member
	silent.Status, silent.Error = nil, "the connection to "+name("n1")+" was refused, and it will be tried again"
	move := node.PartitionMove{Partition: 65535, How: "received", From: name("n2"), AgoSecs: seconds}
	ring := node.RingStatus{
		Node: name("n1"), Epoch: "0123456789abcdef", Parameters: "partitions=65536 replication=100 load=1.25 hash=xxhash64 layout=consistent-v1.0.0",
		Members: []node.RingShare{{ID: name("n1"), Partitions: 65536, Share: 1, Placed: 65536, Copies: 65536, FailsOver: map[string]int{name("n2"): 30000, name("n3"): 30000}}},
		Here:    &node.RingHere{}, Moves: &node.RingMoves{Last: []node.PartitionMove{move}},
	}
	group := node.LeasedGroup{
		Policy: strings.Repeat("p", 128), Key: strings.Repeat("鍵", 300), Owner: name("n1"), Out: large, Lendable: large, Burst: large, RenewalRate: 123456.7,
		Holders: []node.LeaseHolder{{Node: name("n2"), Lent: large, DenySecs: seconds}, {Node: name("n3"), Lent: large}},
	}
	edition := node.Edition{Number: 1234567, Digest: strings.Repeat("a", 64), Name: name("limits"), Node: name("n1"), Time: time.Unix(1e9, 0), Back: 1234566}
	answers := map[string]any{
		"/v1/members": []node.MemberStatus{member, silent}, "/v1/ring": ring, "/v1/leases": node.LeasesStatus{Node: "n1", Groups: []node.LeasedGroup{group}},
		"/v1/ring/partitions":  []node.PartitionStatus{{Partition: 65535, Here: "claimed", Owner: name("n1"), Term: 1 << 60, Placed: name("n2"), CopyAt: name("n3"), Last: &move}},
		"/v1/policies/history": map[string]any{"node": "n1", "editions": []node.Edition{edition}},
		"/v1/limits": map[string]any{"keys": []any{map[string]any{
			"policy": strings.Repeat("p", 128), "parts": []string{name("acme"), name("model")}, "limits": map[string]any{"tier": strings.Repeat("gold ", 50)},
		}}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { json.NewEncoder(w).Encode(answers[r.URL.Path]) }))
	defer server.Close()
	for _, command := range []string{"members", "ring", "ring partitions", "leases", "policy history", "limits list"} {
		args := append(strings.Fields(command), "--addr", server.URL)
		table := drossel(t, "", args...).out
		table, _, _ = strings.Cut(table, "\nwarning: ") // which are sentences
		if strings.Count(table, "\n") < 2 {
			t.Errorf("%s prints %q", command, table)
		}
		for line := range strings.Lines(table) {
			if n := displayWidth(strings.TrimSuffix(line, "\n")); n > 100 {
				t.Errorf("%s: %d columns:\n%s", command, n, line)
			}
		}
		if wide := drossel(t, "", append(args, "--wide")...).out; strings.Contains(wide, "…") || !strings.Contains(wide, "very.long.very.long.very.long.very.long.very.long") {
			t.Errorf("%s --wide:\n%s", command, wide)
		}
	}
}

func TestTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var out bytes.Buffer
		w := newTable(&out)
		rows := rapid.SliceOfN(rapid.SliceOfN(rapid.StringMatching(`[a-z鍵é ]{0,70}`), 1, 9), 1, 5).Draw(t, "rows")
		for _, cells := range rows {
			fmt.Fprintln(w, strings.Join(cells, "\t"))
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		lines := 0
		for line := range strings.Lines(out.String()) {
			if lines++; displayWidth(strings.TrimSuffix(line, "\n")) > tableWidth {
				t.Fatalf("%d columns: %s", displayWidth(line), line)
			}
		}
		if lines < len(rows) {
			t.Fatalf("%d lines for %d rows", lines, len(rows))
		}
	})
	var out bytes.Buffer
	w := newTable(&out)
	fmt.Fprintf(w, "%s\t%s\n", strings.Repeat("a", 60)+strings.Repeat("z", 60), strings.Repeat("word ", 8))
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	gap := strings.Repeat(" ", 76)
	if want := strings.Repeat("a", 37) + "…" + strings.Repeat("z", 36) + "  word word word word word\n" + gap + "word word word\n"; out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
	if err := newTable(io.Discard).Flush(); err != nil {
		t.Error(err)
	}
}
