package overridecmd

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

const tieredPolicies = `{version: 1, policies: {api: {key: [user], limits: [{rate: 1/h}],
  tiers: {gold: {limits: [{rate: 100/h}]}}}}}`

func TestTemporaryOverrideCommands(t *testing.T) {
	run := drossel.LiveNode(t, tieredPolicies)
	run("override set api ann --tier gold", 0)
	run("override set api ann --unlimited --until 2200-01-31T19:00+01:00", 0, ", until 2200-01-31 18:00:00 UTC")
	run("override get api ann", 0, `{"expires_at":"2200-01-31T18:00:00Z","unlimited":true,"then":{"tier":"gold"}}`)
	run("override list", 0, "unlimited, until 2200-01-31 18:00:00 UTC; then tier gold")
	run("override list --json", 0, `"expires_at":"2200-01-31T18:00:00Z"`)
	run("override set api ann --rate 5/h", 0, "a temporary override takes precedence until 2200-01-31")
	run("override rm api ann --temporary", 0, "removed")
	run("override rm api ann --temporary", 0, "no temporary override")
	run("check api ann", 0, "4 of 5 left")

	run("override set api ann --rate 1/h --until 2200-01-31", 0)
	run("check api ann", 1)
	run("why --latest ann", 0, "temporary, until 2200-01-31 00:00:00 UTC")
	run("usage api ann", 0, "temporary override until 2200-01-31 00:00:00 UTC")
	run("audit --json", 0, `expires_at\":\"2200-01-31T00:00:00Z`)
	run("override rm api ann", 0, "the permanent override below the temporary one was removed too")

	for flags, want := range map[string]string{
		"--until 2001-01-01": "is in the past", "--until 01/02/2200": "with the year first", "--until=": "cannot read",
		"--for=": "want a positive duration", "--for 1h --until 2200-01-01": "conflicts",
	} {
		run("override set api bob --tier gold "+flags, 1, want)
	}
	run("override get api bob", 1)

	commandtest.WriteFile(t, "o.csv", "key;tier;Expires\na;gold;2200-02-01\nb;gold;\nc;gold;never\nd;gold;2001-01-01\ne;gold;1.2.2200\n")
	run("override import o.csv --policy api --until 2200-03-01", 1, "3 set, 2 refused", "o.csv:5: ", "in the past", "o.csv:6: expires_at")
	run("override import o.csv --policy api --until 2200-03-01 --dry-run", 1, "0 new, 0 changed, 3 unchanged")
	run("override get api a", 0, "2200-02-01")
	run("override get api b", 0, "2200-03-01")
	run("override get api c", 0, `{"tier":"gold"}`)
	commandtest.WriteFile(t, "o.csv", "key,tier,trial_expiry\nf,gold,2200-02-01\n")
	run("override import o.csv --policy api", 1, `did you mean "expires_at"`)
}

func TestExpiryOverHTTP(t *testing.T) {
	run := drossel.LiveNode(t, tieredPolicies)
	post := func(path, body string, want ...string) {
		t.Helper()
		resp, err := http.Post(os.Getenv("DROSSEL_ADDR")+path, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		got, _ := io.ReadAll(resp.Body)
		for _, part := range want {
			if !strings.Contains(string(got), part) {
				t.Errorf("%s: %s, want %q", body, got, part)
			}
		}
	}
	post("/v1/limits", `{"keys": [{"policy": "api", "key": "a", "limits": {"tier": "gold"}, "expires_at": "2200-01-31"},
		{"policy": "api", "key": "b", "limits": null, "expires_at": "2200-01-31"}]}`, `"owner"`, "expires_at needs")
	run("override get api a", 0, `"expires_at":"2200-01-31T00:00:00Z"`)
	post("/v1/breakers/open", `{"policy": "api", "expires_at": ""}`, "invalid_argument", "cannot read")
	post("/v1/breakers/open", `{"policy": "api", "expires_at": "2001-01-01"}`, "invalid_argument", "in the past")
	post("/v1/api-keys", `{"keys": [{"hash": "`+policy.HashKey("key").String()+`", "user": "ann", "expires_at": "soon"}]}`,
		"invalid_argument", "cannot read")
	run("check api a", 0)
}
