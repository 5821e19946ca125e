package accesscmd

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/api"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/transport/web"
)

// TestAPIKeyCommands: keys are set, imported, listed and revoked by their hashes, and count at the node.
func TestAPIKeyCommands(t *testing.T) {
	set, err := policy.Parse("f", []byte("version: 1\napi_keys: {}\npolicies: {api: {key: [user], limits: [{rate: 10/h}]}}"))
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
	server := httptest.NewServer(web.Handler(nil, web.Config{Routes: (&api.Admin{Node: n, Logger: slog.Default()}).Routes()}))
	t.Cleanup(func() {
		server.Close()
		n.Close()
	})
	run := func(stdin string, args ...string) commandtest.Result {
		t.Helper()
		return drossel.Run(t, stdin, append([]string{"api-key"}, args...)...)
	}
	hashes := strings.Fields(run("key1\n  Bearer key2 \n\nkey3", "hash").Stdout)
	if len(hashes) != 3 || hashes[1] != policy.HashKey("key2").String() {
		t.Fatalf("hashes: %q", hashes)
	}
	file := filepath.Join(t.TempDir(), "keys.csv")
	table := fmt.Sprintf("\ufeffHash;User;Tenant;Addresses;Note\r\n%s;bob;acme;192.0.2.1 198.51.100.0/24;x\r\n%s;eve;;;\r\nkey9;eve;;;\r\n", strings.ToUpper(hashes[1]), hashes[2])
	if err := os.WriteFile(file, []byte(table), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		args string
		code int
		want string
	}{
		{"set " + hashes[0] + " --user ann --tier paid", 0, "set at "},
		{"set " + hashes[0], 1, "the key has no owner"},
		{"set key1 --user ann", 1, "want the SHA-256 of the key"},
		{"set " + hashes[0] + " --user ann --from here", 1, "addresses: "},
		{"import " + file, 1, "line 4: "},
		{"list --tenant-prefix ac", 0, hashes[1] + "  bob   acme    -     192.0.2.1/32,198.51.100.0/24"},
		{"list --json", 0, `"user":"eve"`},
		{"rm " + hashes[2], 0, "revoked at "},
		{"rm " + hashes[2], 1, "nothing changed"},
		{"rm " + policy.HashKey("unknown").String(), 1, "no API key has this hash"},
		{"set " + hashes[0] + " --user ann --tier paid", 0, "nothing changed: already set at "},
	} {
		got := run("", append(strings.Fields(step.args), "--addr", server.URL)...)
		if text := got.Stdout + got.Stderr; got.Code != step.code || !strings.Contains(text, step.want) || strings.Contains(text, "key9") {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", step.args, got.Code, step.code, step.want, text)
		}
	}
	for key, want := range map[string]bool{"key1": true, "key3": false} {
		d, err := n.Check(t.Context(), policy.Request{Attributes: map[string]string{"api_key": key}})
		if err != nil || d.Allowed != want {
			t.Errorf("%s: %+v, %v", key, d, err)
		}
	}
}

func TestAPIKeyChangeWithoutEffect(t *testing.T) {
	hash := policy.HashKey("key").String()
	type result struct {
		code int
		says string
	}
	for section, want := range map[string]struct{ set, rm result }{
		"api_keys: {keys: [{hash: " + hash + ", user: ann}]}": {result{0, "set at"}, result{1, "listed in the policy file"}},
		"api_keys: {keys: [{hash: " + hash + ", user: bob}]}": {result{1, "listed in the policy file"}, result{1, "still works"}},
		"api_keys: {shadow: true}":                            {result{0, "shadow mode"}, result{1, "still admitted"}},
		"":                                                    {result{0, "no api_keys section"}, result{1, "still admitted"}},
	} {
		set, err := policy.Parse("f", []byte("version: 1\n"+section+"\npolicies: {api: {key: [user], limits: [{rate: 10/h}]}}"))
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
		server := httptest.NewServer(web.Handler(nil, web.Config{Routes: (&api.Admin{Node: n, Logger: slog.Default()}).Routes()}))
		t.Cleanup(func() {
			server.Close()
			n.Close()
		})
		expect := func(want result, args ...string) {
			got := drossel.Run(t, "", append(args, "--addr", server.URL)...)
			if got.Code != want.code || !strings.Contains(got.Stdout+got.Stderr, want.says) ||
				strings.Contains(got.Stdout, "revoked") {
				t.Errorf("%s with %q: %+v, want %+v", args[1], section, got, want)
			}
		}
		expect(want.set, "api-key", "set", hash, "--user", "ann")
		expect(want.rm, "api-key", "rm", hash)
	}
}

func TestAPIKeyNew(t *testing.T) {
	drossel.LiveNode(t, commandtest.PoliciesWithRate("10/d"))
	first := drossel.Run(t, "", "api-key", "new", "--tenant", "acme", "--tier", "paid", "--force")
	second := drossel.Run(t, "", "api-key", "new", "--user", "ann")
	if first.Code != 0 || !regexp.MustCompile(`^drk_\w{26,}\n$`).MatchString(first.Stdout) ||
		first.Stdout == second.Stdout {
		t.Fatalf("want two different keys, each alone on stdout: %+v, %+v", first, second)
	}
	key, hash := strings.TrimSpace(first.Stdout), policy.HashKey(first.Stdout).String()
	list := drossel.Run(t, "", "api-key", "list", "--json").Stdout
	if !strings.Contains(first.Stderr, hash) || !strings.Contains(list, hash+`","tenant":"acme","tier":"paid"`) {
		t.Errorf("want the hash %s on stderr and in the list:\n%s%s", hash, first.Stderr, list)
	}
	if strings.Contains(first.Stderr+list+drossel.Run(t, "", "audit").Stdout, key) {
		t.Error("the key is shown a second time")
	}
	for _, args := range [][]string{nil, {"--user", "ann", "--from", "here"}} {
		if got := drossel.Run(t, "", append([]string{"api-key", "new"}, args...)...); got.Code != 1 ||
			got.Stdout != "" {
			t.Errorf("%q: %+v, want exit code 1 and no key", args, got)
		}
	}
}

func TestTemporaryKeyAndBreakerCommands(t *testing.T) {
	run := drossel.LiveNode(t, `{version: 1, api_keys: {}, policies: {api: {key: [user], limits: [{rate: 1/h}],
  tiers: {gold: {limits: [{rate: 100/h}]}}}}}`)
	hash := policy.HashKey("key").String()
	run("api-key new --user bob --for 30d", 0, ", until 2")
	run("api-key set "+hash+" --user ann", 0)
	run("api-key set "+hash+" --user ann --until 2200-01-31", 0, "was permanent, and now stops working")
	run("api-key list", 0, "EXPIRES", "2200-01-31 00:00:00 UTC")
	run("api-key get --json "+hash, 0, `"expires_at":"2200-01-31T00:00:00Z"`)
	run("api-key set "+hash+" --tier gold", 0)
	run("api-key get --json "+hash, 0, `"user":"ann","tier":"gold"`, `"expires_at":"2200-01-31T00:00:00Z"`)

	run("breaker open api --until 2200-01-31", 0, "until 2200-01-31 00:00:00 UTC (then closed)")
	run("breaker list --json", 0, `"expires_at":"2200-01-31T00:00:00Z"`)
	run("check api ann", 1)
	run("audit --json", 0, `"open until 2200-01-31T00:00:00Z"`, `"until 2200-01-31T00:00:00Z"`)
	run("breaker open api", 0)
	run("breaker open api --for 1h", 0, "(then open)", "so it stays open afterwards")
	run("breaker close api --for 1h", 0, "api: closed", "(then open)")
}
