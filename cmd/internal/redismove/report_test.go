package redismove

import (
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node/strict"
	"github.com/drossel-dev/drossel/transport/resp"
)

func hashOf(t *testing.T, library string) string {
	t.Helper()
	at := slices.IndexFunc(resp.Scripts(), func(s resp.Script) bool { return s.Library == library })
	if at < 0 {
		t.Fatalf("no script is of %s", library)
	}
	return Hashes()[at]
}

func TestReport(t *testing.T) {
	type calls = map[string]int64
	kong, traefik, bucket4j := hashOf(t, "Kong"), hashOf(t, "Traefik"), hashOf(t, "bucket4j")
	for name, c := range map[string]struct {
		servers []strict.Use
		refuses bool
		says    string
	}{
		"served":           {[]strict.Use{{Scripts: []string{kong}, Cached: 1, Commands: calls{"EVAL": 5, "CONFIG": 1}}}, false, "Would work:\n  Kong 3.4.0 to 3.9.3\n\nWhile half"},
		"called by script": {[]strict.Use{{Scripts: []string{traefik}, Cached: 1, Commands: calls{"HSET": 5}}}, false, "with a difference:\n  Traefik"},
		"called by client": {[]strict.Use{{Commands: calls{"HSET": 5}}, {Commands: calls{"HSET": 2}}}, true, "HSET (7)"},
		"refused":          {[]strict.Use{{Scripts: []string{bucket4j}, Cached: 1}}, true, "Would be refused:\n  bucket4j"},
		"unknown":          {[]strict.Use{{Scripts: []string{kong}, Cached: 3}, {Cached: 1}}, true, "does not know: 2"},
		"without a script": {[]strict.Use{{Commands: calls{"CL.THROTTLE": 9}}}, false, "Would work:\n  counting commands (calls): CL.THROTTLE (9)"},
		"a cache":          {[]strict.Use{{Commands: calls{"SETEX": 9}}}, false, "only integers"},
		"idle":             {[]strict.Use{{Commands: calls{"PING": 1}}}, false, "No limiter was found"},
		"no INFO":          {[]strict.Use{{Scripts: []string{kong}, Cached: -1}}, false, "INFO did not report"},
	} {
		if r := Of(c.servers); r.Refuses() != c.refuses || !strings.Contains(r.String(), c.says) {
			t.Errorf("%s: refuses %v, want %v and %q in:\n%s", name, r.Refuses(), c.refuses, c.says, r)
		}
	}
	for library := range inScripts {
		hashOf(t, library)
	}
}
