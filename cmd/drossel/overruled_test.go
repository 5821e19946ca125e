package main

import (
	"bytes"
	"strings"
	"testing"
)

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
