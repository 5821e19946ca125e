package strict_test

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node/strict"
)

func TestInspect(t *testing.T) {
	s := newServer(t).start()
	admin := s.admin()
	tell(t, admin, rights(t)...)
	c := open(t, strings.Replace(s.url(), "unix://", "unix://limiter:secret@", 1)+"?db=1")
	type found = strict.Inspection
	for _, step := range []struct {
		command string
		holds   func(found) bool
	}{
		{"PING", func(i found) bool { return i.Error+i.InfoError+i.Eviction == "" && i.Process != "" && i.Database == 1 }},
		{"CONFIG SET maxmemory-policy volatile-lru", func(i found) bool { return i.Error+i.Eviction == "" }},
		{"CONFIG SET maxmemory 1gb", func(i found) bool { return i.Eviction == "volatile-lru" && i.MemoryShare > 0 && i.MemoryShare < 0.5 }},
		{"ACL SETUSER limiter -info", func(i found) bool { return i.Error == "" && strings.Contains(i.InfoError, "NOPERM") }},
		{"CONFIG SET maxmemory 1", func(i found) bool { return i.Kind == "memory" }},
		{"ACL SETUSER limiter resetpass >other", func(i found) bool { return i.Kind == "login" && !strings.Contains(i.Error, "secret") }},
	} {
		tell(t, admin, strings.Fields(step.command)...)
		if i := c.Inspect(t.Context())[0]; !step.holds(i) {
			t.Errorf("after %s: %+v", step.command, i)
		}
	}
	s.kill()
	if i := c.Inspect(t.Context())[0]; i.Kind != "connection" || i.Server == "" {
		t.Errorf("without a server: %+v", i)
	}
}
