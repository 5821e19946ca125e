package accesscmd

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

const shopPolicies = `version: 1
api_keys: {}
customers: {attribute: tenant}
tiers: [pro, free]
policies:
  api: {key: [tenant], limits: {requests: 2/month}, tiers: {partner: {unlimited: true}}}
  exports: {key: [tenant], limits: {requests: {credits: 0}}}
`

func TestMisspeltCustomer(t *testing.T) {
	run := drossel.LiveNode(t, shopPolicies)
	run("api-key new --tenant acme", cli.ExitYes)
	run("credit add exports Acme 20 --id pay_1", cli.ExitNo, `there is "acme"`, "--force")
	run("customer suspend ACME", cli.ExitNo, `there is "acme"`)
	run("customer set ACME --suspended", cli.ExitNo, `there is "acme"`)
	if r := drossel.Run(t, "", "customer", "suspend", "ac me"); r.Code != cli.ExitNo || !strings.Contains(r.Stderr, `"acme"`) {
		t.Errorf("with a space: %+v", r)
	}
	run("customer suspend acme2", cli.ExitYes, "acme2 is a new customer")
	run("customer suspend Acme --force", cli.ExitYes, "Acme is a new customer")
	for _, known := range []string{"acme", "Acme"} {
		if r := run("customer suspend "+known, cli.ExitYes); strings.Contains(r.Stderr, "new customer") {
			t.Errorf("%s: %+v", known, r)
		}
	}
}

func TestUnlistedTier(t *testing.T) {
	run := drossel.LiveNode(t, shopPolicies)
	hash := strings.Repeat("ab", 32)
	commandtest.Chdir(t, map[string]string{
		"customers.csv": "customer,tier\nacme,premium\n", "keys.csv": "hash,tenant,tier\n" + hash + ",acme,premium\n",
	})
	for _, line := range []string{
		"customer set acme --tier premium", "customer import customers.csv", "api-key import keys.csv",
		"api-key new --tenant acme --tier premium", "api-key set " + hash + " --tier premium",
		"api-key update " + hash + " --tier premium",
	} {
		run(line, cli.ExitNo, `no tier "premium"`, "pro, free")
	}
	for _, tier := range []string{"free", "Pro", "partner", ""} {
		run("customer set acme --tier="+tier, cli.ExitYes)
	}
}
