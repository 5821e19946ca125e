package main

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/transport/web"
)

func TestReadSince(t *testing.T) {
	now := time.Date(2026, 3, 31, 12, 0, 0, 0, time.Local)
	for text, want := range map[string]time.Time{
		"12h": now.Add(-12 * time.Hour), " 30d ": time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local), "90m": now.Add(-90 * time.Minute),
		"2026-01-31": time.Date(2026, 1, 31, 0, 0, 0, 0, time.Local), "2026-01-31T08:00:00Z": time.Date(2026, 1, 31, 8, 0, 0, 0, time.UTC),
	} {
		if got, err := parseSince(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "-1h", "-3d", "yesterday", "31.01.2026", "99999999d"} {
		if got, err := parseSince(text, now); err == nil {
			t.Errorf("%q: %v", text, got)
		}
	}
}

// TestAuditCommand: what a command changes, with its reason, is what audit shows.
func TestAuditCommand(t *testing.T) {
	addr := serve(t)["http"]
	if s := drossel(t, "", "check", "api", "ann", "--addr", addr); s.code != 0 {
		t.Fatalf("%+v", s)
	}
	if s := drossel(t, "", "token", "new", "ops", "--role", "admin", "--addr", addr, "--reason", "first\n one"); s.code != 0 {
		t.Fatalf("%+v", s)
	}
	for _, c := range []struct {
		args string
		code int
		want []string
	}{
		{"audit", 0, []string{"WHO", "token.new", "no token 127.0.0.1:", "ops: role admin", "reason: first one"}},
		{"audit --json", 0, []string{`{"time":"`, `"action":"token.new"`, `"via":"api"`, `"reason":"first one"`}},
		{"audit --since 2099-01-01", 0, []string{""}},
		{"limits set --help", 0, []string{"--reason"}},
		{"forget-key api", 1, []string{"want a policy and the parts"}},
		{"forget-key --attr user", 1, []string{"NAME=VALUE"}},
		{"forget-key api ann --dry-run", 0, []string{"would be removed: the counters for the key ann of policy api"}},
		{"forget-key api ann --keep-counts", 0, []string{"remains: the key's counts, which are stored under its hash"}},
		{"forget-key --attr user=ann --json", 0, []string{`"parts":["ann"],"limits":false,"counted":true`}},
		{"forget-key --attr user=ann --json", 0, []string{`"counted":false`}},
		{"forget-key none ann", 1, []string{"unknown policy"}},
		{"audit --since soon", 1, []string{"--since is"}},
	} {
		s := drossel(t, "", append(strings.Fields(c.args), "--addr", addr)...)
		for _, want := range c.want {
			if s.code != c.code || !strings.Contains(s.out+s.errors, want) {
				t.Errorf("%s: %+v, want %d and %q", c.args, s, c.code, want)
			}
		}
	}
}

// TestCommandOfALaterVersion: a node that lacks what a command asks for is said to be too old.
func TestCommandOfALaterVersion(t *testing.T) {
	server := httptest.NewServer(web.Handler(nil, web.Config{}))
	defer server.Close()
	for _, command := range []string{"audit", "forget-key api ann"} {
		if s := drossel(t, "", append(strings.Fields(command), "--addr", server.URL)...); s.code != cli.ExitUnknown || !strings.Contains(s.errors, "runs an older version") {
			t.Errorf("%s: %+v", command, s)
		}
	}
}
