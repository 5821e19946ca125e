package overridecmd

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/web"
)

const customersPolicies = `version: 1
attributes: {token: {hash: true}}
policies:
  api:
    key: [user]
    limits: [{name: minute, rate: 60/min}]
    tiers: {gold: {limits: [{name: minute, rate: 600/min}]}}
  both: {key: [user], limits: [{name: minute, rate: 60/min}, {name: day, quota: 1000/day}]}
  tokens: {key: [token], limits: [{rate: 60/min}]}
`

// customersNode is a node with these policies. It returns its address, and what runs a command about limits there.
func customersNode(t *testing.T) (*node.Node, func(stdin string, args ...string) commandtest.Result) {
	t.Helper()
	set, err := policy.Parse("limits.yaml", []byte(customersPolicies))
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.New(node.Config{Policies: set})
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	routes := slices.DeleteFunc((&api.Admin{Node: n, Logger: slog.Default()}).Routes(), func(r web.Route) bool {
		return !strings.HasPrefix(r.Path, "/v1/limits") // the commands must work without the policies
	})
	server := httptest.NewServer(web.Handler(nil, web.Config{Routes: routes}))
	t.Cleanup(func() {
		server.Close()
		n.Close()
	})
	return n, func(stdin string, args ...string) commandtest.Result {
		t.Helper()
		return drossel.Run(t, stdin, append(append([]string{"override"}, args...), "--addr", server.URL)...)
	}
}

// has returns what a key has of its own, as JSON.
func has(t *testing.T, n *node.Node, of, key string) string {
	t.Helper()
	k, _, err := n.Limits(t.Context(), policy.KeyLimits{Policy: of, Key: key})
	if err != nil {
		t.Fatal(err)
	}
	return k.Text
}

// TestLimitsSetOne: a limit without a name is the only one of the policy, and what a key loses it loses only with --only, which says what that is.
func TestLimitsSetOne(t *testing.T) {
	n, limits := customersNode(t)
	const lost = "warning: the key is not limited by: day\n"
	for _, c := range []struct {
		args       string
		code       int
		want, says string
	}{
		{"set api bob --rate 7/h", 0, `{"keep_others":true,"limits":[{"name":"minute","partial":true,"rate":"7/h"}]}`, ""},
		{"set both bob --rate 7/h --burst 9", 1, "", `policy "both" has several limits: name one of them: "minute", "day"`},
		{"set both bob --rate 7/h --name minute", 0, `{"keep_others":true,"limits":[{"name":"minute","partial":true,"rate":"7/h"}]}`, ""},
		{"set both bob --quota 70/day --name day", 0, `{"keep_others":true,"limits":[{"name":"minute","partial":true,"rate":"7/h"},` +
			`{"name":"day","partial":true,"quota":"70/day"}]}`, ""},
		{"set both bob --rate 7/h --name minute --only", 0, `{"limits":[{"name":"minute","rate":"7/h"}]}`, lost},
		{"set both bob --rate 8/h --name minute", 0, `{"limits":[{"name":"minute","rate":"8/h"}]}`, lost},
		{"set both bob --rate 1.000/s --name minute", 1, `{"limits":[{"name":"minute","rate":"8/h"}]}`, "this could mean 1000/s or 1/s"},
	} {
		args := strings.Fields(c.args)
		s := limits("", args...)
		if got := has(t, n, args[1], "bob"); s.Code != c.code || got != c.want || !strings.Contains(s.Stderr, c.says) || (c.says != lost) == strings.Contains(s.Stderr, lost) {
			t.Errorf("%s: %+v, and bob has %s, want %s", c.args, s, got, c.want)
		}
	}
	for _, c := range []struct{ args, says string }{
		{"set api bob --rate 7/h", "nothing changed: already set at "},
		{"rm api bob", "removed at "},
		{"rm api bob", "nothing changed: the key has no stored override"},
	} {
		if s := limits("", strings.Fields(c.args)...); s.Code != 0 || !strings.HasPrefix(s.Stdout, c.says) {
			t.Errorf("%s: %+v, want %q", c.args, s, c.says)
		}
	}
}

// TestImportCustomerFile checks that a file as spreadsheets save it is imported, with a warning for each
// doubtful line.
func TestImportCustomerFile(t *testing.T) {
	const decomposed, composed = "cafe\u0301-5", "caf\u00e9-5"
	text := "Key;Tier;Rate;Notes\nann;gold;;moved in May\nbob;;7/s;\n;;;\nbob;;9/s;entered twice\n" + decomposed + ";;5/s;\neve;;1.000/s;\nann;gold;;\n"
	unicodeText := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(text, ";", "\t"))) {
		unicodeText = binary.LittleEndian.AppendUint16(unicodeText, unit)
	}
	for what, file := range map[string]string{
		"semicolons": text, "commas from Windows": "\ufeff" + strings.NewReplacer(";", ",", "\n", ",\r\n").Replace(text), "UTF-16": string(unicodeText),
	} {
		n, limits := customersNode(t)
		name := filepath.Join(t.TempDir(), "customers.csv")
		if err := os.WriteFile(name, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, dry := range []bool{true, false} {
			args, want := []string{"import", name, "--policy", "api"}, "2 set, 3 refused\n"
			if dry {
				args, want = append(args, "--dry-run"), name+`:2: new: {"tier":"gold"}`
			}
			s := limits("", args...)
			for _, want := range []string{
				"customers.csv: ignored column \"Notes\"\n",
				"customers.csv:3: line 5 has the same key with different limits", "customers.csv:5: line 3 has the same key with different limits",
				"customers.csv: line 6: keys with decomposed accents", "customers.csv:7: ", "this could mean 1000/s or 1/s",
				"customers.csv: line 8: duplicate of an earlier line\n",
			} {
				if !strings.Contains(s.Stderr, want) {
					t.Errorf("%s: %q is missing in\n%s", what, want, s.Stderr)
				}
			}
			if s.Code != 1 || !strings.Contains(s.Stdout, want) || dry && !strings.Contains(s.Stdout, "2 new, 0 changed, 0 unchanged, 3 refused: a dry run changes nothing") {
				t.Errorf("%s: %+v, want %s", what, s, want)
			}
			for key, text := range map[string]string{"ann": `{"tier":"gold"}`, composed: `{"keep_others":true,"limits":[{"name":"minute","partial":true,"rate":"5/s"}]}`, "bob": "", "eve": "", decomposed: ""} {
				if dry {
					text = ""
				}
				if got := has(t, n, "api", key); got != text {
					t.Errorf("%s, dry: %v: %s has %s, want %s", what, dry, key, got, text)
				}
			}
		}
		s := limits("key,tier,rate\nann,,8/s\n"+composed+",,5/s\nzoe,gold,\n", "import", "-", "--policy", "api", "--dry-run")
		for _, want := range []string{
			`-:2: changed: {"limits":[{"name":"minute","partial":true,"rate":"8/s"}],"tier":"gold"}, was {"tier":"gold"}`, "1 new, 1 changed, 1 unchanged, 0 refused",
		} {
			if s.Code != 0 || !strings.Contains(s.Stdout, want) {
				t.Errorf("%s: %+v, want %s", what, s, want)
			}
		}
	}
}

func TestLimitsList(t *testing.T) {
	machine.Heavy(t)
	_, limits := customersNode(t)
	limits("", "set", "tokens", "s3cret-token", "--rate", "5/s")
	limits("", "set", "both", "zoe\x1b[2J", "--rate", "5/s", "--burst", "2000000", "--name", "minute")
	var file strings.Builder
	file.WriteString("key,tier\n")
	for i := range 2500 {
		fmt.Fprintf(&file, "user-%04d,gold\n", i)
	}
	if s := limits(file.String(), "import", "-", "--policy", "api"); s.Code != 0 {
		t.Fatal(s)
	}
	all := limits("", "list")
	if lines := strings.Count(all.Stdout, "\n"); all.Code != 0 || lines != 2503 || strings.Contains(all.Stdout, "s3cret") || strings.Contains(all.Stdout, "\x1b") ||
		!strings.Contains(all.Stdout, `"zoe\x1b[2J"`) || !strings.Contains(all.Stdout, "minute 5/s burst 2000000, others from the policy\n") || !strings.Contains(all.Stdout, "...") {
		t.Errorf("%d lines: %.900s", lines, all.Stdout)
	}
	if s := limits("", "list", "--json", "--policy", "tokens"); s.Code != 0 || !strings.HasPrefix(s.Stdout, `{"policy":"tokens","parts":[null],"limits":{"keep_others":true,"limits":[{"name":"tokens","partial":true,"rate":"5/s"}]},"number":`) {
		t.Error(s)
	}
	if s := limits("", "list", "--prefix", "user-000"); s.Code != 0 || !strings.HasPrefix(s.Stdout, "POLICY  KEY        LIMITS\napi     user-0000  tier gold\napi     user-0001  tier gold\n") {
		t.Error(s)
	}
	if s := limits("", "list", "--prefix", "nobody"); s.Code != 0 || s.Stdout != "" ||
		!strings.Contains(s.Stderr, "no overrides found") {
		t.Error(s)
	}
	seen, after := 0, ""
	for range 3 {
		s := limits("", "list", "--policy", "api", "--max-results", "1200", "--json", "--after", after)
		seen += strings.Count(s.Stdout, "\n")
		_, after, _ = strings.Cut(strings.TrimSpace(s.Stderr), "--after ")
	}
	if seen != 2500 || after != "" {
		t.Errorf("%d keys in three parts, and then more after %q", seen, after)
	}
	if s := limits("", "list", "--after", "x"); s.Code != 1 {
		t.Error(s)
	}
}

func TestOverrideKeepsOmittedFields(t *testing.T) {
	run := drossel.LiveNode(t, `version: 1
policies:
  plan: {key: [user], limits: [{name: monthly, quota: 200/month, overage: 20%, zone: Asia/Tokyo}]}
  login: {key: [user], limits: [{rate: 5/min, algorithm: sliding_window}, {rate: 1/s}]}
`)
	csv := "policy,key,quota,rate,name\nplan,bob,500/month,,\nlogin,bob,,9/min,login\n"
	if err := os.WriteFile("own.csv", []byte(csv), 0o600); err != nil {
		t.Fatal(err)
	}
	run("override import own.csv", cli.ExitYes)
	run("override set plan ann --quota 500/month", cli.ExitYes)
	run("override set login ann --rate 9/min --name login", cli.ExitYes)
	for _, key := range []string{"ann", "bob"} {
		run("policy explain --policy plan --key "+key, cli.ExitYes, "quota 500/month, zone Asia/Tokyo, overage to 600")
		run("policy explain --policy login --key "+key, cli.ExitYes, "sliding_window 9/min")
	}

	run(`override set plan ann --limits {"monthly":{"overage":"50%"}}`, cli.ExitYes)
	run("override set plan ann --quota 1000/month --name monthly", cli.ExitYes)
	run("policy explain --policy plan --key ann", cli.ExitYes, "overage to 1500")

	// These replace the whole limit.
	run("override set plan ann --quota 500/month --only", cli.ExitYes)
	run("policy explain --policy plan --key ann", cli.ExitYes, "quota 500/month, takes")
	run("override set login ann --rate 9/min --burst 20 --name login", cli.ExitYes)
	run("policy explain --policy login --key ann", cli.ExitYes, "login: 9/min, burst 20")
}
