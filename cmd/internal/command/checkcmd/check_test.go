package checkcmd

import (
	"strings"
	"testing"
)

func TestLookPrintsLimits(t *testing.T) {
	run := drossel.LiveNode(t, `{version: 1, policies: {api: {key: [user], limits: [
		{name: hour, rate: 10/h}, {name: year, quota: 5000/year}, {name: slots, in_flight: 2}]}}}`)
	if r := run("check api ann --cost 3", 0, "7 of 10 left"); strings.Count(r.Stdout, "\n") != 1 {
		t.Errorf("an ordinary check prints more than its verdict:\n%s", r.Stdout)
	}
	got := strings.Join(strings.Fields(run("check api ann --cost 0", 0, "allowed: 7 of 10 left").Stdout), " ")
	for _, row := range []string{
		"POLICY LIMIT UNIT INCLUDED USED RESERVED REMAINING RENEWS", "api hour requests 10 3 0 7 2",
		"api year requests 5000 3 0 4997 2", "api slots in_flight 2 0 0 2 -",
	} {
		if !strings.Contains(got, row) {
			t.Errorf("the output lacks %q: %s", row, got)
		}
	}
	run("check api ann --cost 0 --json", 0, `"remaining":4997`)
}
