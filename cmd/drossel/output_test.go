package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/drossel/admin"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/node"
)

func policiesWithRate(rate string) string {
	return "version: 1\npolicies:\n  api: {key: [user], limits: [{rate: " + rate + "}]}\n"
}

// liveNode starts a node whose own policies are text, if any, and points all commands at it. It
// changes to a directory with the files six.yaml, seven.yaml and bad.yaml. The function that it
// returns runs a command, and checks its exit code and parts of its output.
func liveNode(t *testing.T, text string) func(line string, code int, parts ...string) said {
	t.Helper()
	cfg := node.Config{KeepDenials: time.Hour}
	var err error
	if text != "" {
		if cfg.Policies, err = policy.Parse("limits.yaml", []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	n, err := node.New(cfg)
	if err == nil {
		err = n.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	handler, err := admin.Handler(n, admin.Config{})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	t.Setenv("DROSSEL_ADDR", server.URL)
	folder(t, map[string]string{
		"six.yaml": policiesWithRate("6/h"), "seven.yaml": policiesWithRate("7/h"), "bad.yaml": policiesWithRate("x"),
	})
	return func(line string, code int, parts ...string) said {
		t.Helper()
		s := drossel(t, "", strings.Fields(line)...)
		if s.code != code {
			t.Errorf("%s: want the exit code %d: %+v", line, code, s)
		}
		for _, part := range parts {
			if !strings.Contains(s.out+s.errors, part) {
				t.Errorf("%s: want %q: %+v", line, part, s)
			}
		}
		return s
	}
}

func TestRollbackReturnsToOwnPolicies(t *testing.T) {
	run := liveNode(t, policiesWithRate("60/min"))
	run("policy rollback", cli.ExitNo, "no policies have been applied")
	run("policy apply six.yaml", cli.ExitYes)
	run("policy apply seven.yaml", cli.ExitYes)
	run("policy rollback --to 9", cli.ExitNo, "policy history", "policy withdraw")
	run("policy rollback", cli.ExitYes)
	run("check api a", cli.ExitYes, " of 6 left")
	run("policy rollback", cli.ExitYes, "their own policies")
	run("check api b", cli.ExitYes, " of 60 left")

	// Repeating the command must not bring back what it has undone.
	run("policy rollback", cli.ExitNo, "already use their own policies")
	run("policy apply seven.yaml", cli.ExitYes)
	run("policy rollback", cli.ExitYes, "their own policies")
	run("policy rollback", cli.ExitNo, "already use their own policies")
	run("check api c", cli.ExitYes, " of 60 left")
	run("policy rollback --to 1", cli.ExitYes)
	run("check api d", cli.ExitYes, " of 6 left")
}

func TestRollbackNeverRemovesAllLimits(t *testing.T) {
	run := liveNode(t, "")
	run("policy list", cli.ExitYes, "no policies found")
	run("policy apply six.yaml", cli.ExitYes)
	run("policy rollback", cli.ExitNo, "drossel policy withdraw")
	run("check api a", cli.ExitYes, " of 6 left")
}

func TestApplyDryRun(t *testing.T) {
	run := liveNode(t, policiesWithRate("7/h"))
	run("policy apply six.yaml --dry-run", cli.ExitYes, "-  api: {key: [user], limits: [{rate: 7/h}]}", "+  api: ")
	run("policy apply seven.yaml --dry-run", cli.ExitYes, "already in effect")
	run("policy apply bad.yaml --dry-run", cli.ExitNo, "bad.yaml:3:")
	run("check api a", cli.ExitYes, " of 7 left")
	run("policy get 1", cli.ExitNo)
}

func TestWhySuggestsLatest(t *testing.T) {
	run := liveNode(t, policiesWithRate("1/h"))
	run("why acme", cli.ExitNo, "--latest")
	run("why customer", cli.ExitNo, "--latest")
	if s := run("why --latest acme", cli.ExitNo); strings.Contains(s.errors, "add --latest") {
		t.Errorf("%+v", s)
	}
}

func TestBucketThatTakesCenturies(t *testing.T) {
	run := liveNode(t, policiesWithRate("1/3650d, burst: 1000"))
	run("check api ann --cost 1000", cli.ExitYes, "full in more than 292 years")
	run("check api ann --cost 900", cli.ExitNo, "retry after more than 292 years")
	for _, line := range []string{"why --latest ann", "usage api ann", "top --once"} {
		if s := run(line, cli.ExitYes); regexp.MustCompile(`\s-\d`).MatchString(s.out) {
			t.Errorf("%s has a negative number:\n%s", line, s.out)
		}
	}
}

func TestStatus(t *testing.T) {
	run := liveNode(t, policiesWithRate("60/min"))
	run("status", cli.ExitYes, " healthy\n", "1 active", "Open breakers:  none")
	run("breaker open api", cli.ExitYes)
	run("status --json", cli.ExitYes, `"healthy":true`, `"members":{"active":1}`, `"open_breakers":["api"]`)
	run("policy list", cli.ExitYes, "NAME", "api   user  api")

	// A member does not answer.
	stub := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/members":
			json.NewEncoder(w).Encode([]node.MemberStatus{{ID: "n2", State: "lost", Listed: true}})
		case "/v1/upgrade": // as in the previous release
			http.Error(w, `{"error":{"message":"no such path"}}`, http.StatusNotFound)
		default:
			io.WriteString(w, "{}")
		}
	}))
	run("status --addr "+stub.URL, cli.ExitNo, "unhealthy: n2 ", "1 lost")
	stub.Close()
	run("status --addr "+stub.URL, cli.ExitUnknown)
}

func TestJSONOutput(t *testing.T) {
	run := liveNode(t, policiesWithRate("60/min"))
	hash := policy.HashKey("k").String()
	for name, text := range map[string]string{
		"overrides.csv": "policy,key,rate\napi,bob,5/s\n", "keys.csv": "hash,user\n" + hash + ",ann\n",
		"secret":     strings.Repeat("s", 32),
		"envoy.yaml": "domain: d\ndescriptors: [{key: k, rate_limit: {unit: second, requests_per_unit: 5}}]\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if s := drossel(t, "k\n", "api-key", "hash", "--json"); s.out != `{"hash":"`+hash+"\"}\n" {
		t.Errorf("api-key hash: %+v", s)
	}
	for _, c := range []struct {
		line string
		code int
		part string
	}{
		{"version", 0, `"policy_language_level":`},
		{"policy init --for api", 0, `"tests":"limits_test.yaml"`},
		{"policy init --for api --out -", 0, `{"yaml":"`},
		{"policy validate six.yaml", 0, `"valid":true`},
		{"policy validate bad.yaml", 1, `"errors":[{"line":3,`},
		{"policy import envoy envoy.yaml", 0, `{"yaml":"`},
		{"policy schema", 0, `"$schema"`},
		{"policy diff six.yaml", 1, `"changed":true`},
		{"policy apply six.yaml --dry-run", 0, `"changed":true`},
		{"policy apply six.yaml", 0, `"number":1`},
		{"policy get", 0, `"text":"version: 1`},
		{"policy list", 0, `"name":"api"`},
		{"policy history", 0, `"name":"six.yaml"`},
		{"policy withdraw", 0, `"withdrawn":true`},
		{"policy rollback", 0, `"back":1`},
		{"override set api ann --rate 5/s", 0, `"unchanged":false`},
		{"override get api ann", 0, `"5/s"`},
		{"override rm api ann", 0, `"unchanged":false`},
		{"override rm api ann", 0, `"unchanged":true`},
		{"override import overrides.csv --dry-run", 0, `"new":1`},
		{"override import overrides.csv", 0, `"set":1`},
		{"api-key new --user ann", 0, `"key":"drk_`},
		{"api-key set " + hash + " --user bob", 0, `"hash":"` + hash},
		{"api-key import keys.csv", 0, `"set":1`},
		{"token generate", 0, `"token":"drossel_`},
		{"token new ops --role admin", 0, `"first":true`},
		{"token new shop", 0, `"token":"drossel_`},
		{"token rm shop", 0, `"name":"shop"`},
		{"secret add secret", 0, `"step":1`},
		{"members list", 0, `"state":"active"`},
	} {
		if s := run(c.line+" --json", c.code, c.part); !json.Valid([]byte(s.out)) {
			t.Errorf("%s: stdout is not JSON: %s", c.line, s.out)
		}
	}
}
