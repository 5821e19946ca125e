package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node"
)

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
