package monitorcmd

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/node"
)

// whole is what a node says of three members that are well.
func whole() []node.MemberStatus {
	var all []node.MemberStatus
	for i, id := range []string{"n1", "n2", "n3"} {
		some := 0.25
		all = append(all, node.MemberStatus{
			ID: id, State: "active", Peer: id + ":7947", Self: i == 0, Listed: true, Acknowledges: true,
			Status: &node.Status{ID: id, Epoch: "e1", Partitions: 340 + i/2, RingPartitions: 1021, AuthoritySecs: &some},
		})
	}
	all[1].HeardSecs, all[1].AcknowledgedSecs = all[0].Status.AuthoritySecs, all[0].Status.AuthoritySecs
	return all
}

func TestUnhealthyMembers(t *testing.T) {
	for _, tt := range []struct {
		name          string
		expect        int
		change        func(all []node.MemberStatus) []node.MemberStatus
		want, expects string // without and with --expect
	}{
		{"well", 3, func(a []node.MemberStatus) []node.MemberStatus { return a }, "", ""},
		{"too few", 4, func(a []node.MemberStatus) []node.MemberStatus { return a }, "", "3 members, want 4"},
		{"none", 3, func(a []node.MemberStatus) []node.MemberStatus { return nil },
			"the node has not started yet", "the node has not started yet"},
		{"guest", 3, func(a []node.MemberStatus) []node.MemberStatus { a[1].Listed = false; return a },
			"n2 is not a member (yet)", "n2 is not a member (yet)"},
		{"silent", 3, func(a []node.MemberStatus) []node.MemberStatus { a[2].Status = nil; return a },
			"n3 does not answer", "n3 does not answer"},
		{"waits", 3, func(a []node.MemberStatus) []node.MemberStatus { a[1].Status.Waits = "has met nobody"; return a },
			"n2 has met nobody", "n2 has met nobody"},
		{"missing settings", 3, func(a []node.MemberStatus) []node.MemberStatus {
			a[0].Status, a[1].Status.Waits = nil, "is missing settings"
			return a
		}, "n2 is missing settings", "n2 is missing settings"},
		{"lists differ", 3, func(a []node.MemberStatus) []node.MemberStatus { a[1].Status.Epoch = "e2"; return a },
			"the members disagree on the member list", "the members disagree on the member list"},
		{"not acknowledged", 3, func(a []node.MemberStatus) []node.MemberStatus { a[1].Acknowledges = false; return a },
			"", "n2 does not acknowledge the queried node (yet)"},
		{"no owner", 3, func(a []node.MemberStatus) []node.MemberStatus { a[1].Status.Partitions = 0; return a },
			"", "681 of 1021 partitions have an owner (yet)"},
	} {
		if got := unhealthy(tt.change(whole()), 0); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
		if got := unhealthy(tt.change(whole()), tt.expect); got != tt.expects {
			t.Errorf("%s, with --expect: %q, want %q", tt.name, got, tt.expects)
		}
	}
}

func TestPrintMembers(t *testing.T) {
	all := whole()
	all[2].Status, all[2].State, all[2].Error = nil, "silent", "not connected"
	var out bytes.Buffer
	if err := printMembers(&out, all); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"n1      active  (asked)  -       340", "n2      active  -        250 ms  340",
		"no answer: not connected", "\nwarning: n3 does not answer: start it",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, out.String())
		}
	}
	all[1].Unknown = "does not know in_flight (line 7)"
	out.Reset()
	if err := printMembers(&out, all); err != nil {
		t.Fatal(err)
	}
	const unknown = "\nwarning: n2 does not know in_flight (line 7) in the queried node's policies, and uses others: upgrade it\n"
	if !strings.Contains(out.String(), unknown) {
		t.Errorf("%q is missing in\n%s", unknown, out.String())
	}
	all[1].Unknown = ""
	all[0].Status.Waits = "has no authority: n3 is silent"
	out.Reset()
	if err := printMembers(&out, all); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.HasSuffix(text, "\n\nwarning: n1 has no authority: n3 is silent\n") {
		t.Errorf("one warning is enough:\n%s", text)
	}
}

func TestPrintRing(t *testing.T) {
	r := node.RingStatus{
		Node: "n2", Epoch: "e1", Partitions: 101, Parameters: "partitions=101",
		Members: []node.RingShare{
			{ID: "n1", Partitions: 50, Share: 50. / 101, Placed: 51, Copies: 7, FailsOver: map[string]int{"n2": 30, "n3": 21}},
		},
	}
	var out bytes.Buffer
	if err := printRing(&out, &r); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); !strings.HasSuffix(text, "n1      50    49.5 %  51      7         30 to n2, 21 to n3\n") {
		t.Errorf("where members never change:\n%s", text)
	}
	r.Here = &node.RingHere{Open: 1, Claimed: 2, Frozen: 3, Copies: 4, Uncopied: 5, Unclaimed: 6, LowestTerm: 7, HighestTerm: 8}
	r.Moves = &node.RingMoves{Given: 9, Received: 10, Minted: 11, Blank: 12, MedianSecs: 0.0041, MaxSecs: 0.5}
	r.Moves.Last = []node.PartitionMove{
		{Partition: 13, How: "given", From: "n3", AgoSecs: 1.234}, {Partition: 14, How: "minted", From: "n4", AgoSecs: 61},
		{Partition: 15, How: "founded", AgoSecs: 3700},
	}
	out.Reset()
	if err := printRing(&out, &r); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"n2 decides 1, awaits acknowledgement for 2, is handing over 3, and replicates 4.\n",
		"5 have no replica, and 6 no known owner", "Terms are 7 to 8.",
		"9 were handed over (median 4.1 ms, max 500 ms), 10 received, and 11 taken over, 12 of them without a\nreplica.",
		"13  handed over to n3 1.2 s ago\n14  taken over from n4 1 min 1 s ago\n15  founded 1 h 2 min ago\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("%q is missing in\n%s", want, out.String())
		}
	}
}

func TestPrintPartitions(t *testing.T) {
	var out bytes.Buffer
	err := printPartitions(&out, []node.PartitionStatus{
		{Partition: 0, Here: "open", Owner: "n1", Term: 3, Placed: "n1", CopyAt: "n2",
			Last: &node.PartitionMove{How: "received", From: "n2", AgoSecs: 2}},
		{Partition: 1},
	})
	want := "PARTITION  HERE  OWNER  TERM  TARGET  REPLICA  LAST\n" +
		"0          open  n1     3     n1      n2       received from n2 2 s ago\n" +
		"1          -     -      0     -       -        -\n"
	if err != nil || out.String() != want {
		t.Errorf("%v:\n%s\nwant\n%s", err, out.String(), want)
	}
}

func TestGetMember(t *testing.T) {
	run := drossel.LiveNode(t, commandtest.PoliciesWithRate("60/min"))
	name := strings.Fields(strings.Split(run("members", cli.ExitYes).Stdout, "\n")[1])[0]
	run("members get "+name, cli.ExitYes, name, "INCARNATION")
	run("members get "+name+" --json", cli.ExitYes, `{"id":"`+name)
	run("members get nobody", cli.ExitNo, "drossel members list")
}

func TestMembersOfAThousand(t *testing.T) {
	var members []node.MemberStatus
	for i := range 1000 {
		m := node.MemberStatus{ID: fmt.Sprint("web-", i), Self: i == 500, State: "guest", Listed: i < 31}
		m.Status = &node.Status{State: "guest", RingPartitions: 31}
		if m.Listed {
			m.State = "active"
			m.Status.State = "active"
			m.Status.Partitions = 1
		}
		members = append(members, m)
	}
	want := func(maxLines int, text string) {
		t.Helper()
		var out strings.Builder
		if err := printMembers(&out, members); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); strings.Count(got, "\n") > maxLines || !strings.Contains(got, text) {
			t.Errorf("want up to %d lines with %q, got:\n%s", maxLines, text, got)
		}
	}
	want(34, "more guests: 968 healthy (")
	if why := unhealthy(members, 1000); why != "" {
		t.Errorf("a healthy fleet: %s", why)
	}
	for _, m := range members[700:] {
		m.Status.Waits = "is cut off"
	}
	want(55, "more guests: 668 healthy, 290 not")
	if why := unhealthy(members, 0); !strings.HasPrefix(why, "web-700 ") {
		t.Errorf("with guests that are cut off: %q", why)
	}
}

// TestMembersOverruled: the table says which nodes go by an applied edition in place of their own file.
func TestMembersOverruled(t *testing.T) {
	all := whole()
	for i := range all {
		all[i].Status.Policies = "edition 3 (4f1c09ab)"
	}
	all[1].Status.Overruled = "file limits.yaml"
	var out bytes.Buffer
	if err := printMembers(&out, all); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(out.String()) {
		if got, want := strings.Contains(line, "revision 3 (4f1c09ab), not local"), strings.HasPrefix(line, "n2 "); got != want {
			t.Errorf("%s", line)
		}
	}
}
