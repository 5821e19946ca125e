package store_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/store"
)

// TestAuditLogPersists: records outlive the process, each kind by itself, and the oldest go.
func TestAuditLogPersists(t *testing.T) {
	dir, begun := t.TempDir(), time.Unix(1_800_000_000, 0).UTC()
	at := func(minute int) time.Time { return begun.Add(time.Duration(minute) * time.Minute) }
	s := open(t, dir)
	for i := range 10 {
		if err := s.KeepAudit("other", []node.AuditRecord{{Time: at(i), Name: fmt.Sprint(i)}}, at(2), 5); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.KeepAudit("limits", []node.AuditRecord{{Time: at(3), Name: "x"}, {Time: at(3), Name: "y"}}, at(0), 5); err != nil { // of one time
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, dir)
	names := func(kind string, after time.Time, most int) string {
		t.Helper()
		records, err := s.Audit(kind, after, most)
		if err != nil {
			t.Fatal(err)
		}
		var all []string
		for _, r := range records {
			all = append(all, r.Name)
		}
		return strings.Join(all, " ")
	}
	for _, c := range [][2]string{
		{names("other", time.Time{}, 10), "5 6 7 8 9"}, {names("other", at(6), 2), "7 8"}, {names("limits", time.Time{}, 10), "x y"}, {names("none", time.Time{}, 10), ""},
	} {
		if c[0] != c[1] {
			t.Errorf("%q, want %q", c[0], c[1])
		}
	}
	if err := s.ReplaceAudit("other", []node.AuditRecord{{Time: at(8), Name: "-"}, {Time: at(1), Name: "gone"}}); err != nil || names("other", at(6), 10) != "7 - 9" {
		t.Errorf("%v, %q after one was replaced", err, names("other", at(6), 10))
	}
	if err := s.KeepAudit("other", nil, at(8), 5); err != nil || names("other", time.Time{}, 10) != "- 9" {
		t.Errorf("%v, %q are left of what is too old", err, names("other", time.Time{}, 10))
	}
}

var _ node.AuditStore = (*store.Store)(nil)
