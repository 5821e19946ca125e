package overridecmd

import (
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
)

func TestSettingsApplyOrFail(t *testing.T) {
	run := drossel.LiveNode(t, `version: 1
api_keys: {required: true}
customers: {}
attributes: {ip: {ipv6: 64}}
exempt: [{tenant: staff}]
policies:
  both: {key: [tenant], limits: [{quota: 3/month}, {rate: 5/s}, {in_flight: 2}]}
  api: {key: [tenant], limits: [{quota: 3/month}], tiers: {pro: {limits: [{rate: 5/s}, {quota: 9/month}]}}}
  web: {key: ["user|ip"], limits: [{rate: 5/s}], tiers: {big: {unlimited: true}}}`)
	quiet := func(line string, parts ...string) {
		t.Helper()
		s := run(line, cli.ExitYes, parts...)
		if strings.Count(s.Stderr, "warning") > strings.Count(s.Stderr, "memory") ||
			strings.Contains(s.Stdout, "before:") {
			t.Errorf("%s: %+v", line, s)
		}
	}
	quiet("override set both ann --rate 7/s", "before: both: quota 3/month; both-2: 5/s", "3/month; both-2: 7/s")
	quiet("override set both ann --rate 8/s --burst 9", "after:  both: quota 3/month; both-2: 8/s, burst 9")
	quiet("override set both ann --quota 4/month", "after:  both: quota 4/month; both-2: 8/s")
	quiet("customer set bob --tier pro")
	quiet("override set api bob --quota 50/month --name api-2", "after:  api: 5/s, burst 5; api-2: quota 50/month")
	run("override set api ann --rate 20/min", cli.ExitNo, "0 limits with a rate", "--name")
	run("override set api ann --rate 20/min --name api", cli.ExitYes, "after:  api: 20/min")
	run("override set api eve --quota 50/month", cli.ExitNo, `no quota in tier "pro"`)

	run("override set web 192.0.2.1 --rate 0/s", cli.ExitNo, "not to the address")
	run("override set both staff --rate 1/s", cli.ExitNo, "the key is exempt")
	run("api-key new --user zed --tier big", cli.ExitNo, "the API key has no tenant", "--force")
	run("api-key new --user zed --tier big --force", cli.ExitYes, "the API key has no tenant")
	run("override set web zed --rate 0/s", cli.ExitNo, `tier "big" has no enforced limit`)
	run("customer suspend zed", cli.ExitNo, "customers: {attribute: user}")
	quiet("api-key new --user bob --tenant bob")
	quiet("customer suspend bob")
}

func TestOverrideOfANetwork(t *testing.T) {
	run := drossel.LiveNode(t, `version: 1
attributes: {peer: {ipv4: 24}}
policies:
  web: {key: [ip], limits: [{rate: 5/s}]}
  wide: {key: [peer], limits: [{rate: 5/s}]}
  text: {key: [subnet], limits: [{rate: 5/s}]}`)
	for _, network := range []string{"198.51.100.0/24", "2001:db8::/48"} {
		run("override set web "+network+" --rate 0/s", cli.ExitNo, "not to the network", "drossel block add")
	}
	for _, key := range []string{"web 2001:db8::/64", "wide 198.51.100.0/24", "text 198.51.100.0/24"} {
		run("override set "+key+" --rate 0/s", cli.ExitYes)
	}
}

func TestUnnamedOverrideOfNarrowLimit(t *testing.T) {
	run := drossel.LiveNode(t, `version: 1
prices: {default: {input_tokens: 2, output_tokens: 8}}
policies:
  chat: {key: [tenant], limits: {requests: 1000/min, price: {quota: 10/month}}}
  files: {key: [tenant], limits: [{quota: 1000/month}, {name: export, rate: 5/min, when: {route: /export}}]}
  blocked: {key: [ip], limits: [{rate: 0/s, when: {ip: 203.0.113.7}}]}`)
	run("override set chat ann --quota 50/month", cli.ExitYes, "price: quota 50/month")

	run("override set files ann --rate 0/s", cli.ExitNo, `only rate, "export", has a condition`)
	run("override set files ann --rate 0/s --name files", cli.ExitYes, "after:  files: 0/s")
	run("check files ann --attr route=/search", cli.ExitNo)

	run("override set blocked 192.0.2.9 --rate 0/s", cli.ExitYes, "keeps its when")
	run("check blocked 192.0.2.9", cli.ExitYes)
}

func TestUnnamedOverrideOfAnotherUnit(t *testing.T) {
	run := drossel.LiveNode(t, `version: 1
prices: {default: {input_tokens: 2, output_tokens: 0}}
policies:
  cap: {key: [tenant], limits: [{rate: 1000/d}, {name: budget, unit: price, quota: 50/month}]}
  map: {key: [tenant], limits: {requests: 10/s, price: 100/month}}
  tpm: {key: [tenant], limits: [{quota: 9/month}, {name: tokens, unit: input_tokens, rate: 1k/min}]}
  paid: {key: [tenant], limits: [{unit: price, rate: 5/h}, {name: daily, quota: 9/day}]}`)
	run("override set cap a --quota 5000/day", cli.ExitNo, "over another period")
	run("override set cap b --quota 60.5/month", cli.ExitYes, "budget: quota 60.5/month")
	run("override set tpm a --rate 5/s", cli.ExitNo, "over another period")
	run("override set tpm b --rate 5/s --burst 7 --name tpm", cli.ExitYes, "after:  tpm: 5/s, burst 7; tokens: 1k/min")
	run("override set tpm c --rate 2k/60s", cli.ExitYes, "after:  tpm: quota 9/month; tokens: 2k/min")
	run("override set paid a --quota 20/month", cli.ExitYes, "daily: quota 20/month")
	run("override set map a --quota 5000/day", cli.ExitNo)
	run("override set map a --rate 7/min", cli.ExitYes, "after:  requests: 7/min")

	commandtest.Chdir(t, map[string]string{
		"day.csv": "key,quota\nc,50000/day\n", "month.csv": "key,quota\nc,200 per month\n",
	})
	limits := func(name string) string { return run("policy explain --key c --policy "+name, cli.ExitYes).Stdout }
	for _, c := range []struct {
		policy, file string
		code         int
		want         string
	}{
		{"cap", "day.csv", cli.ExitNo, "quota 50/month"},
		{"map", "day.csv", cli.ExitNo, "quota 100/month"},
		{"map", "month.csv", cli.ExitYes, "quota 200/month"},
	} {
		run("override import "+c.file+" --policy "+c.policy, c.code)
		if got := limits(c.policy); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestUnnamedRateChangesDailyQuota(t *testing.T) {
	run := drossel.LiveNode(t, `version: 1
prices: {default: {input_tokens: 2, output_tokens: 8}}
policies:
  api:
    key: [user]
    limits: {requests: 100/day, price: 10/month}
    tiers: {gold: {limits: {requests: 500/day}}}
  two: {key: [user], limits: {requests: 100/day, price: 10/day}}
  spend: {key: [user], limits: {price: 10/day}}`)
	run("override set api ann --rate 50/day", cli.ExitYes, "requests: quota 50/day")
	run("override set api bob --rate 50/day --burst 5", cli.ExitYes, "requests: 50/d", "burst 5")
	run("override set spend ann --rate 2.5/day", cli.ExitYes, "after:  price: quota 2.5/day")
	run("override set api cat --rate 50/s", cli.ExitNo, "--name")
	run("override set two cat --rate 50/day", cli.ExitNo, "--name")

	run("override set api eve --rate 0/s", cli.ExitYes)
	run("check api eve", cli.ExitNo)
	run("check api eve --attr tier=gold", cli.ExitNo)

	commandtest.Chdir(t, map[string]string{"day.csv": "key,rate\nzed,7/day\n"})
	run("override import day.csv --policy api", cli.ExitYes)
	run("policy explain --policy api --key zed --attr tier=gold", cli.ExitYes, "quota 7/day")
}
