package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

const jsonPolicies = `version: 1
api_keys: {}
customers: {}
policies:
  api: {key: [user], limits: [{quota: 100/month}], usage: true}
  prepaid: {key: [user], limits: [{credits: 5}]}
`

// TestEveryCommandPrintsJSON runs each command of the generated reference that has --json, and
// checks that stdout is one JSON value, or one per line.
func TestEveryCommandPrintsJSON(t *testing.T) {
	machine.Heavy(t)
	reference, err := os.ReadFile(filepath.Join(repo(t), "cmd/drossel/docs/reference/cli.md"))
	if err != nil {
		t.Fatal(err)
	}
	sections := strings.Split(string(reference), "\n## drossel ")
	exceptions := regexp.MustCompile("Every command takes `--json`, except .*").FindString(sections[0])
	var commands []string
	for _, section := range sections[1:] {
		name, _, _ := strings.Cut(section, "\n")
		// A command that only groups others lists them, and has no usage line.
		isGroup := strings.Contains(section, ": [`") && !strings.Contains(section, "\nUsage: ")
		if !isGroup && !strings.Contains(exceptions, "`drossel "+name+"`") {
			commands = append(commands, name)
		}
	}
	if len(commands) < 50 {
		t.Fatalf("found only the commands %q", commands)
	}

	redis := newRedis(t)
	redis.start(t)
	t.Chdir(t.TempDir())
	hash := policy.HashKey("k").String()
	for name, text := range map[string]string{
		"own.yaml": jsonPolicies, "next.yaml": jsonPolicies + "# changed\n", "secret": strings.Repeat("s", 32),
		"overrides.csv": "policy,key,quota\napi,bob,5/month\n", "keys.csv": "hash,user\n" + hash + ",ann\n",
		"customers.csv": "customer\nacme\n",
		"envoy.yaml":    "domain: d\ndescriptors: [{key: k, rate_limit: {unit: second, requests_per_unit: 5}}]\n",
		"prices.json":   `{"m": {"mode": "chat", "input_cost_per_token": 1e-6, "output_cost_per_token": 2e-6}}`,
		"access.log":    `192.0.2.1 - - [10/Oct/2026:13:55:36 +0000] "GET / HTTP/1.1" 200 1` + "\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	other := startSwift(t, slices.Concat(patient, []string{"--name", "other", "--policy", "own.yaml", "--data-dir", "other"})...)
	d := startSwift(t, slices.Concat(patient, []string{"--name", "n", "--policy", "own.yaml", "--join", other.gossip,
		"--data-dir", "data", "--usage-sink", "file:events", "--envoy-old", other.grpc})...)
	agreed(t, d, other)

	cli, tried := command{swift: true, env: []string{"DROSSEL_ADDR=" + d.http}}, map[string]bool{}
	try := func(code int, line string) (stdout string) {
		t.Helper()
		name := ""
		for _, c := range commands {
			if strings.HasPrefix(line+" ", c+" ") && len(c) > len(name) {
				name = c
			}
		}
		tried[name] = true
		r := cli.run(t, append(strings.Fields(line), "--json")...)
		lines := strings.Split(strings.TrimSuffix(r.stdout, "\n"), "\n")
		valid := json.Valid([]byte(r.stdout)) || !slices.ContainsFunc(lines, func(l string) bool { return !json.Valid([]byte(l)) })
		if !valid || r.code != code && code >= 0 {
			t.Errorf("%s: exit code %d, want %d and JSON:\n%.600s%.600s", line, r.code, code, r.stdout, r.stderr)
		}
		return r.stdout
	}
	tryAll := func(lines ...string) {
		t.Helper()
		for _, line := range lines {
			try(0, line)
		}
	}
	const anyCode = -1 // of commands that judge this machine

	for _, end := range []string{"settle", "cancel"} {
		var reserved struct{ ID string }
		json.Unmarshal([]byte(try(0, "reserve api ann")), &reserved) // try reports invalid JSON
		try(0, end+" "+reserved.ID)
	}
	try(1, "check api ann --cost 1000")
	try(1, "policy diff next.yaml")
	try(2, "differences")                        // nothing has been compared
	try(2, "redis inspect unix://"+redis.socket) // nobody has used it
	try(anyCode, "doctor")
	try(anyCode, "doctor serve --gossip 127.0.0.1:0 --grpc 127.0.0.1:0 --http 127.0.0.1:0")
	try(anyCode, "demo --duration 1s")
	try(0, "meter report api")
	try(0, "state backup cluster.backup")
	tryAll("version", "status", "check api ann", "why --latest ann", "usage api ann", "reset api ann", "top", "leases",
		"members", "members list", "members get n", "ring", "ring partitions", "upgrade status", "upgrade finalize",
		"policy init --for api", "policy validate limits.yaml", "policy test limits_test.yaml", "policy schema",
		"policy explain --policy api --key ann", "policy import envoy envoy.yaml", "policy import prices prices.json",
		"policy apply next.yaml", "policy list", "policy get", "policy history", "policy withdraw", "policy rollback",
		"override set api ann --quota 5/month", "override import overrides.csv", "override list", "override get api ann",
		"override rm api ann", "breaker open api", "breaker list", "breaker close api", "limits off", "limits on",
		"block add 203.0.113.7", "block list", "block rm 203.0.113.7",
		"block import bad "+file(t, "bad.txt", "192.0.2.0/24\n"), "block rm bad",
		"api-key new --user ann --force", "api-key set "+hash+" --user bob", "api-key import keys.csv", "api-key list",
		"api-key update "+hash+" --name ci", "customer import customers.csv", "customer set acme", "customer get acme",
		"customer list", "customer suspend acme", "customer resume acme", "customer rm acme",

		"api-key get "+hash, "api-key rm "+hash,
		"token generate", "token new ops --role admin", "token new shop", "token list", "token get shop", "token rm shop",
		"secret add secret", "secret use secret", "secret rm secret", "secret adopt first", "forget-key api bob", "audit",
		"replay access.log", "redis scripts")
	try(0, "credit add prepaid ann 20 --id pay_1")
	cli.stdin = strings.NewReader("k\n")
	try(0, "api-key hash")
	other.kill(t)
	try(0, "members rm other")
	d.terminate(t)
	events, _ := filepath.Glob("events/*.jsonl") // the pattern is valid
	tryAll("state verify data", "state export data backup", "state import backup restored",
		"meter verify "+strings.Join(events, " "))

	for _, name := range commands {
		if !tried[name] {
			t.Errorf("drossel %s is not tested: add it above", name)
		}
	}
}
