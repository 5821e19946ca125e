package policycmd

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/cmd/internal/starter"
	"github.com/drossel-dev/drossel/test/machine"
)

const (
	goodPolicies = `version: 1
attributes: {api_key: {hash: true}}
policies:
  api:
    when: {user: present}
    key: [user]
    limits: [{rate: 5/s}, {name: api-2, rate: 100/h}]
    tiers: {pro: {limits: [{rate: 50/s}]}, staff: {unlimited: true}}
    overrides: {acme: {limits: [{rate: 10/s}]}}
  keys: {when: {api_key: present}, key: [api_key], limits: [{rate: 7/s}]}
`
	badPolicies = `version: 1
policies:
  api: {key: user, limits: [{rate: 10/minuts}]}
`
	doubtfulPolicies = `version: 1
policies:
  api: {when: {user: present}, key: [user], limits: [{rate: 5/s}]}
  all: {when: {custmer: x}, key: [customer], limits: [{rate: 0/s}]}
`
)

func TestPolicyValidate(t *testing.T) {
	commandtest.Chdir(t, map[string]string{
		"good.yaml": goodPolicies, "bad.yaml": badPolicies, "doubtful.yaml": doubtfulPolicies,
	})
	const good = "good.yaml: 2 policies, 5 limits, 2 tiers, 1 override\n"
	const bad = `bad.yaml:3:14: policy "api": key: want a list: write [user]
bad.yaml:3:39: policy "api": limit 1: rate "10/minuts", byte 4: unknown unit "minuts", want ns, us, ms, s, min, h, d or week
`
	const unread = "open no.yaml: no such file or directory"
	drossel.Run(t, "", "policy", "validate", "good.yaml").Want(t,
		commandtest.Result{Code: cli.ExitYes, Stdout: good, Stderr: ""})
	drossel.Run(t, goodPolicies, "policy", "validate", "-").Want(t, commandtest.Result{Code: cli.ExitYes, Stdout: strings.Replace(good, "good.yaml", "-", 1), Stderr: ""})
	drossel.Run(t, "", "policy", "validate", "bad.yaml", "good.yaml").Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: bad + good, Stderr: ""})
	drossel.Run(t, "", "policy", "validate", "good.yaml", "no.yaml").Want(t, commandtest.Result{Code: cli.ExitUnknown, Stdout: good, Stderr: "drossel: " + unread + "\n"})
	drossel.Run(t, "", "policy", "validate", "no.yaml", "bad.yaml").Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: bad, Stderr: "drossel: " + unread + "\n"})
	drossel.Run(t, "", "policy", "validate", "doubtful.yaml").Want(t, commandtest.Result{
		Code: cli.ExitYes, Stdout: "doubtful.yaml: 2 policies, 2 limits, 0 tiers, 0 overrides\n",
		Stderr: `warning: doubtful.yaml:4:16: attribute "custmer" differs from "customer" elsewhere in this file: did you mean "customer"?` + "\n",
	})
	drossel.Run(t, "", "policy", "validate").Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: "", Stderr: "drossel: wrong number of arguments (0)\nUsage: drossel policy validate FILE... [flags]\n"})
}

// TestPolicySaved: what a node gets of a file is what validate has read of it.
func TestPolicySaved(t *testing.T) {
	commandtest.Chdir(t, map[string]string{"chat.yaml": "```yaml\n" + goodPolicies + "```\n", "latin.yaml": "version: 1\npolicies: {M\xfc: 1}\n"})
	drossel.Run(t, "", "policy", "validate", "chat.yaml").Want(t, commandtest.Result{Code: cli.ExitYes, Stdout: "chat.yaml: 2 policies, 5 limits, 2 tiers, 1 override\n", Stderr: ""})
	var sent struct{ Text string }
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet { // for the policies in effect
			http.NotFound(w, r)
			return
		}
		if err := json.NewDecoder(r.Body).Decode(&sent); err != nil {
			t.Error(err)
		}
		fmt.Fprint(w, `{"edition": {"number": 1, "digest": "0123456789"}, "kept": true}`)
	}))
	defer node.Close()
	addr := node.Listener.Addr().String()
	drossel.Run(t, "", "policy", "apply", "chat.yaml", "--addr", addr).Want(t, commandtest.Result{Code: cli.ExitYes, Stdout: "revision 1 (01234567) is in effect\n", Stderr: ""})
	if sent.Text != "\n"+goodPolicies+"\n" {
		t.Errorf("the node got %q", sent.Text)
	}
	const wrong = "latin.yaml:2:13: byte 0xFC is not valid UTF-8, so the text is in another encoding, such as Windows-1252: save it as UTF-8\n"
	drossel.Run(t, "", "policy", "apply", "latin.yaml", "--addr", addr).Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: "", Stderr: "drossel: " + wrong})
	drossel.Run(t, "", "policy", "validate", "latin.yaml").Want(t,
		commandtest.Result{Code: cli.ExitNo, Stdout: wrong, Stderr: ""})
}

// TestPolicyWarnings: apply warns of what validate warns of.
func TestPolicyWarnings(t *testing.T) {
	const never = `version: 1
policies:
  login: {when: {route: /v1/login}, key: [user], limits: [{rate: 5/min}]}
  api: {when: {team: present}, key: [taem], limits: [{rate: 5/min}]}
`
	commandtest.Chdir(t, map[string]string{"never.yaml": never})
	const warnings = `warning: never.yaml:4:38: attribute "taem" differs from "team" elsewhere in this file: did you mean "team"?
`
	drossel.Run(t, "", "policy", "validate", "never.yaml").Want(t, commandtest.Result{Code: cli.ExitYes, Stdout: "never.yaml: 2 policies, 2 limits, 0 tiers, 0 overrides\n", Stderr: warnings})
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"edition": {"number": 1, "digest": "0123456789"}, "kept": true, "nodes": [{"node": "a", "has": true}]}`)
	}))
	defer node.Close()
	drossel.Run(t, "", "policy", "apply", "never.yaml", "--addr", node.Listener.Addr().String()).Want(t,
		commandtest.Result{Code: cli.ExitYes, Stdout: "revision 1 (01234567) is in effect\na  up to date\n",
			Stderr: warnings})
}

func TestPolicyInit(t *testing.T) {
	machine.Heavy(t)
	commandtest.Chdir(t, nil)
	for _, name := range starter.Names() {
		out := name + "-limits.yaml"
		drossel.Run(t, "", "policy", "init", "--for", name, "--out", out).Want(t, commandtest.Result{Code: cli.ExitYes, Stdout: strings.ReplaceAll(
			`Created FILE.yaml (policies) and FILE_test.yaml (tests). Edit both, then run:

  drossel policy validate FILE.yaml
  drossel policy test FILE_test.yaml
  drossel serve --policy FILE.yaml
`, "FILE", name+"-limits"), Stderr: ""})
		s := drossel.Run(t, "", "policy", "validate", out)
		if s.Code != cli.ExitYes || s.Stderr != "" {
			t.Errorf("%+v", s)
		}
		s = drossel.Run(t, "", "policy", "test", name+"-limits_test.yaml")
		if s.Code != cli.ExitYes || !strings.HasSuffix(s.Stdout, ", 0 failed\n") {
			t.Errorf("%+v", s)
		}
		s = drossel.Run(t, "", "policy", "init", "--for", name, "--out", "-")
		if _, err := policy.Parse("-", []byte(s.Stdout)); err != nil || s.Code != cli.ExitYes {
			t.Errorf("%+v: %v", s, err)
		}
	}
}

// TestPolicyInitOverwritesNothing: neither of its two files, and leaves none of them alone behind.
func TestPolicyInitOverwritesNothing(t *testing.T) {
	commandtest.Chdir(t, map[string]string{"a.yaml": "mine", "b_test.yaml": "mine"})
	drossel.Run(t, "", "policy", "init", "--for", "api", "--out", "a.yaml").Want(t,
		commandtest.Result{Code: cli.ExitNo, Stdout: "",
			Stderr: "drossel: a.yaml already exists: choose another file with --out\n"})
	drossel.Run(t, "", "policy", "init", "--for", "api", "--out", "b.yaml").Want(t,
		commandtest.Result{Code: cli.ExitNo, Stdout: "",
			Stderr: "drossel: b_test.yaml already exists: choose another file with --out\n"})
	drossel.Run(t, "", "policy", "init", "--for", "web").Want(t,
		commandtest.Result{Code: cli.ExitNo, Stdout: "", Stderr: "drossel: --for: unknown template \"web\", want api, llm, b2b, agents\n"})
	drossel.Run(t, "", "policy", "init").Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: "", Stderr: "drossel: --for is missing, want api, llm, b2b, agents\n"})
	drossel.Run(t, "", "policy", "init", "--for", "api", "--out", "no/a.yaml").Want(t,
		commandtest.Result{Code: cli.ExitUnknown, Stdout: "",
			Stderr: "drossel: open no/a.yaml: no such file or directory\n"})
	found, err := filepath.Glob("*")
	if err != nil || strings.Join(found, " ") != "a.yaml b_test.yaml" {
		t.Errorf("%q, %v", found, err)
	}
	for _, name := range found {
		if text, err := os.ReadFile(name); err != nil || string(text) != "mine" {
			t.Errorf("%s has been overwritten: %q, %v", name, text, err)
		}
	}
}

func TestPolicySchema(t *testing.T) {
	s := drossel.Run(t, "", "policy", "schema")
	var schema struct {
		Schema     string `json:"$schema"`
		Properties map[string]any
	}
	if err := json.Unmarshal([]byte(s.Stdout), &schema); err != nil || s.Code != cli.ExitYes || s.Stderr != "" {
		t.Fatalf("%v: %+v", err, s)
	}
	if !strings.Contains(schema.Schema, "2020-12") || schema.Properties["policies"] == nil {
		t.Errorf("%+v", schema)
	}
}

func TestPolicyExplain(t *testing.T) {
	commandtest.Chdir(t, map[string]string{"good.yaml": goodPolicies, "bad.yaml": badPolicies, "settings.yaml": "policy: other.yaml\nkey: [a, b]\n"})
	t.Setenv("DROSSEL_POLICY", "serve.yaml") // these are of serve, and of replay
	t.Setenv("DROSSEL_KEY", "ip,user")
	drossel.Run(t, "", "policy", "explain", "good.yaml", "--attr", "user=ann", "--attr", "tier=pro", "--attr", "api_key=a=b", "--cost", "2").Want(t,
		commandtest.Result{Code: cli.ExitYes, Stdout: `api applies: when {user: present}
  key     ann
  limits  tier pro
    api: 50/s, burst 50, takes 2 requests
keys applies: when {api_key: present}
  key     ...
  limits  its own limits
    keys: 7/s, burst 7, takes 2 requests
`, Stderr: ""})
	drossel.Run(t, goodPolicies, "policy", "explain", "-", "--policy", "api", "--key", "acme", "--costs", "requests=3", "--config", "settings.yaml").Want(t,
		commandtest.Result{Code: cli.ExitYes, Stdout: `api applies: named by the request
  key     acme
  limits  override acme
    api: 10/s, burst 10, takes 3 requests
`, Stderr: ""})
	drossel.Run(t, "", "policy", "explain", "good.yaml", "--policy", "api", "--key", "<acme>", "--json").Want(t, commandtest.Result{Code: cli.ExitYes,
		Stdout: `{"policies":[{"policy":"api","applies":true,"why":"named by the request","key":"<acme>","variant":"its own limits",` +
			`"limits":[{"name":"api","limit":"5/s, burst 5","unit":"requests","cost":1},` +
			`{"name":"api-2","limit":"100/h, burst 100","unit":"requests","cost":1}]}]}` + "\n", Stderr: ""})
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"good.yaml --policy apj", cli.ExitNo, `unknown policy "apj": did you mean "api"?`},
		{"good.yaml --key ann", cli.ExitNo, "invalid request: the request has a key but names no policy: name a policy, or send attributes instead of the key"},
		{"good.yaml --attr ann", cli.ExitNo, `--attr is "ann", want name=value`},
		{"good.yaml --costs tokens", cli.ExitNo, `--costs has "tokens", want unit=count`},
		{"good.yaml --cost 0", cli.ExitNo, "--cost is 0, want 1 or more: explain never consumes tokens"},
		{"bad.yaml", cli.ExitNo, "bad.yaml:3:14: "},
		{"no.yaml", cli.ExitUnknown, "open no.yaml: no such file"},
		{"good.yaml bad.yaml", cli.ExitNo, "wrong number of arguments (2)"},
	} {
		s := drossel.Run(t, "", append([]string{"policy", "explain"}, strings.Fields(c.args)...)...)
		if s.Code != c.code || s.Stdout != "" || !strings.HasPrefix(s.Stderr, "drossel: "+c.says) {
			t.Errorf("%s: %+v, want %s", c.args, s, c.says)
		}
	}
}

func TestPolicyTest(t *testing.T) {
	commandtest.Chdir(t, map[string]string{
		"etc/good.yaml": goodPolicies, "etc/bad.yaml": badPolicies,
		"etc/tests/pass.yaml": `policies: ../good.yaml
cases:
  - name: five at once
    steps: [{attributes: {user: ann}, times: 6, expect: {allowed: 5, limit: api, retry_after: 200ms}}]
  - name: a user is missing
    steps: [{policy: api, expect: {refused: is absent}}]
`,
		"etc/tests/fail.yaml": `policies: ../good.yaml
cases:
  - name: staff
    attributes: {user: ann, tier: staff}
    steps:
      - {times: 99, expect: {allowed: true}}
      - {expect: {allowed: false, decided_by: owner}}
`,
		"invalid.yaml": "policies: x\ncases: [{name: a, step: []}]\n",
		"of-bad.yaml":  "policies: etc/bad.yaml\ncases: [{name: a, steps: [{expect: {allowed: true}}]}]\n",
		"of-none.yaml": "policies: none.yaml\ncases: [{name: a, steps: [{expect: {allowed: true}}]}]\n",
	})
	const failed = "etc/tests/fail.yaml:7: case staff: step 2: allowed is true, want false; decided_by is exempt, want owner " +
		"(decided by exempt, policy api)\n"
	drossel.Run(t, "", "policy", "test", "etc/tests/pass.yaml").Want(t, commandtest.Result{Code: cli.ExitYes, Stdout: "2 cases, 2 steps, 0 failed\n", Stderr: ""})
	drossel.Run(t, "", "policy", "test", "etc/tests/pass.yaml", "etc/tests/fail.yaml").Want(t,
		commandtest.Result{Code: cli.ExitNo, Stdout: failed + "3 cases, 4 steps, 1 failed\n", Stderr: ""})
	drossel.Run(t, "", "policy", "test", "--verbose", "etc/tests/pass.yaml").Want(t,
		commandtest.Result{Code: cli.ExitYes,
			Stdout: `etc/tests/pass.yaml:4: case five at once: step 1: ok (decided by owner, policy api, limit api, remaining 0, retry after 200ms)
etc/tests/pass.yaml:6: case a user is missing: step 1: ok (refused: invalid request: policy "api" is keyed by "user": attribute "user" is absent or empty)
2 cases, 2 steps, 0 failed
`, Stderr: ""})
	drossel.Run(t, "", "policy", "test", "invalid.yaml", "of-bad.yaml").Want(t, commandtest.Result{Code: cli.ExitNo,
		Stdout: `invalid.yaml:2:19: case "a": unknown field "step": did you mean "steps"?
etc/bad.yaml:3:14: policy "api": key: want a list: write [user]
etc/bad.yaml:3:39: policy "api": limit 1: rate "10/minuts", byte 4: unknown unit "minuts", want ns, us, ms, s, min, h, d or week
0 cases, 0 steps, 0 failed, 3 problems
`, Stderr: ""})
	drossel.Run(t, "", "policy", "test", "of-none.yaml", "no.yaml", "etc/tests/pass.yaml").Want(t, commandtest.Result{Code: cli.ExitUnknown, Stdout: "2 cases, 2 steps, 0 failed\n",
		Stderr: "drossel: of-none.yaml:1:11: policies: open none.yaml: no such file or directory\nopen no.yaml: no such file or directory\n"})
	drossel.Run(t, "", "policy", "test", "no.yaml", "etc/tests/fail.yaml").Want(t, commandtest.Result{Code: cli.ExitNo, Stdout: failed + "1 case, 2 steps, 1 failed\n",
		Stderr: "drossel: open no.yaml: no such file or directory\n"})
	drossel.Run(t, "policies: etc/good.yaml\ncases: [{name: a, steps: [{expect: {allowed: true}}]}]\n", "policy", "test", "-", "--json").Want(t, commandtest.Result{Code: cli.ExitYes,
		Stdout: `{"cases":1,"steps":1,"failed":0,"problems":[],"results":[{"file":"-","line":2,"case":"a","step":1,"at":"0s","passed":true,"times":1,` +
			`"allowed":1,"decision":{"allowed":true,"decided_by":"no_policy","limit":"","never":false,"overage":false,"policy":"","remaining":0,` +
			`"reset_after":"0s","retry_after":"0s","shadow_denied":false,"wait":"0s"}}]}` + "\n", Stderr: ""})
}
