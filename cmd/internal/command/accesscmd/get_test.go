package main

import (
	"os"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
)

func TestGetToken(t *testing.T) {
	run := liveNode(t, policiesWithRate("60/min"))
	run("token new ops --role admin", cli.ExitYes)
	run("token new shop --rate 5/s", cli.ExitYes)
	s := run("token get shop", cli.ExitYes, "shop", "check", "5/s")
	if strings.Contains(s.out, "ops") {
		t.Errorf("another token is shown:\n%s", s.out)
	}
	id := strings.Fields(splitLines(s.out)[1])[1]
	run("token get nobody", cli.ExitNo, "drossel token list")

	// A name means the valid token, even if a revoked one had it before.
	run("token rm shop", cli.ExitYes)
	run("token get shop", cli.ExitYes, "revoked")
	run("token new shop --role read", cli.ExitYes)
	run("token get shop --json", cli.ExitYes, `"role":"read"`)
	run("token get "+id, cli.ExitYes, "revoked")
}

func TestGetAPIKey(t *testing.T) {
	hash, listed := policy.HashKey("k").String(), policy.HashKey("listed").String()
	run := liveNode(t, policiesWithRate("60/min")+"api_keys: {keys: [{hash: "+listed+", user: eve}]}\n")
	run("api-key new --user bob", cli.ExitYes)
	run("api-key get "+hash, cli.ExitNo, "no API key has this hash")
	run("api-key set "+hash+" --user ann --tier paid", cli.ExitYes)
	if s := run("api-key get "+strings.ToUpper(hash), cli.ExitYes, hash, "ann", "paid"); strings.Contains(s.out, "bob") {
		t.Errorf("another key is shown:\n%s", s.out)
	}
	run("api-key get "+listed+" --json", cli.ExitYes, `"user":"eve"`)
	run("api-key rm "+hash, cli.ExitYes)
	run("api-key get "+hash, cli.ExitNo, "no API key has this hash")
	if s := run("api-key get the-key-itself", cli.ExitNo, "drossel api-key hash"); strings.Contains(s.errors, "itself") {
		t.Errorf("the error repeats what may be a key: %s", s.errors)
	}
}

func TestGetMember(t *testing.T) {
	run := liveNode(t, policiesWithRate("60/min"))
	name := strings.Fields(splitLines(run("members", cli.ExitYes).out)[1])[0]
	run("members get "+name, cli.ExitYes, name, "INCARNATION")
	run("members get "+name+" --json", cli.ExitYes, `{"id":"`+name)
	run("members get nobody", cli.ExitNo, "drossel members list")
}

func TestOverrideKeepsOmittedFields(t *testing.T) {
	run := liveNode(t, `version: 1
policies:
  plan: {key: [user], limits: [{name: monthly, quota: 200/month, overage: 20%, zone: Asia/Tokyo}]}
  login: {key: [user], limits: [{rate: 5/min, algorithm: sliding_window}, {rate: 1/s}]}
`)
	csv := "policy,key,quota,rate\nplan,bob,500/month,\nlogin,bob,,9/min\n"
	if err := os.WriteFile("own.csv", []byte(csv), 0o600); err != nil {
		t.Fatal(err)
	}
	run("override import own.csv", cli.ExitYes)
	run("override set plan ann --quota 500/month", cli.ExitYes)
	run("override set login ann --rate 9/min", cli.ExitYes)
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
	run("override set login ann --rate 9/min --burst 20", cli.ExitYes)
	run("policy explain --policy login --key ann", cli.ExitYes, "login: 9/min, burst 20")
}
