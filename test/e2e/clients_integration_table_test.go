package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// integrationPolicies has a verb for api_keys.required. Cases name "plan", or match the other two.
const integrationPolicies = `version: 1
api_keys: {required: %v}
customers: {}
policies:
  plan: {when: {route: /other}, key: [tenant], usage: true, limits: [{rate: 9/week}]}
  api: {when: {tenant: present}, key: [tenant], usage: true, limits: [{rate: 9/week}]}
  public: {when: {tenant: absent}, key: [visitor], usage: true, limits: [{rate: 9/week}]}
`

// An integrationCase is one operation of a caller, who has a tenant and a visitor's name of their own.
type integrationCase struct {
	limit string // a named policy, matched policies, or a rate in code, which counts by visitor
	op    string // a refund follows two checks, which precede any revocation or suspension
	key   string // without one, the refund of a named policy gives the tenant's ID

	optional, required caseResult // by api_keys.required
}

type caseResult struct {
	status int    // for a refund, 400 stands for an error
	bucket string // the only one with usage afterwards
	used   int
	billed string // who is billed for that usage
}

const (
	nobody     = ""
	theTenant  = "tenant-"
	theVisitor = "visitor-"
)

var integrationCases = []integrationCase{
	{"named", "check", "none", caseResult{400, "", 0, nobody}, caseResult{401, "", 0, nobody}},
	{"named", "check", "valid", caseResult{200, "plan", 1, theTenant}, caseResult{200, "plan", 1, theTenant}},
	{"named", "check", "revoked", caseResult{401, "", 0, nobody}, caseResult{401, "", 0, nobody}},
	{"named", "check", "suspended", caseResult{403, "", 0, nobody}, caseResult{403, "", 0, nobody}},
	{"named", "reserve", "none", caseResult{400, "", 0, nobody}, caseResult{401, "", 0, nobody}},
	{"named", "reserve", "valid", caseResult{200, "plan", 1, theTenant}, caseResult{200, "plan", 1, theTenant}},
	{"named", "reserve", "revoked", caseResult{401, "", 0, nobody}, caseResult{401, "", 0, nobody}},
	{"named", "reserve", "suspended", caseResult{403, "", 0, nobody}, caseResult{403, "", 0, nobody}},
	{"named", "refund", "none", caseResult{200, "plan", 1, theTenant}, caseResult{400, "plan", 2, theTenant}},
	{"named", "refund", "valid", caseResult{200, "plan", 1, theTenant}, caseResult{200, "plan", 1, theTenant}},
	{"named", "refund", "revoked", caseResult{200, "plan", 1, theTenant}, caseResult{200, "plan", 1, theTenant}},
	{"named", "refund", "suspended", caseResult{200, "plan", 1, theTenant}, caseResult{200, "plan", 1, theTenant}},

	{"matched", "check", "none", caseResult{200, "public", 1, theVisitor}, caseResult{401, "", 0, nobody}},
	{"matched", "check", "valid", caseResult{200, "api", 1, theTenant}, caseResult{200, "api", 1, theTenant}},
	{"matched", "check", "revoked", caseResult{401, "", 0, nobody}, caseResult{401, "", 0, nobody}},
	{"matched", "check", "suspended", caseResult{403, "", 0, nobody}, caseResult{403, "", 0, nobody}},
	{"matched", "reserve", "none", caseResult{200, "public", 1, theVisitor}, caseResult{401, "", 0, nobody}},
	{"matched", "reserve", "valid", caseResult{200, "api", 1, theTenant}, caseResult{200, "api", 1, theTenant}},
	{"matched", "reserve", "revoked", caseResult{401, "", 0, nobody}, caseResult{401, "", 0, nobody}},
	{"matched", "reserve", "suspended", caseResult{403, "", 0, nobody}, caseResult{403, "", 0, nobody}},
	{"matched", "refund", "none", caseResult{200, "public", 1, theVisitor}, caseResult{400, "api", 2, theTenant}},
	{"matched", "refund", "valid", caseResult{200, "api", 1, theTenant}, caseResult{200, "api", 1, theTenant}},
	{"matched", "refund", "revoked", caseResult{200, "api", 1, theTenant}, caseResult{200, "api", 1, theTenant}},
	{"matched", "refund", "suspended", caseResult{200, "api", 1, theTenant}, caseResult{200, "api", 1, theTenant}},

	{"rate", "check", "none", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "check", "valid", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "check", "revoked", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "check", "suspended", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "reserve", "none", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "reserve", "valid", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "reserve", "revoked", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "reserve", "suspended", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "refund", "none", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "refund", "valid", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "refund", "revoked", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
	{"rate", "refund", "suspended", caseResult{200, "rate", 1, nobody}, caseResult{200, "rate", 1, nobody}},
}

func TestIntegrationTable(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	frameworks{}.runIntegrationTable(t, startPaidCluster)
}

// runIntegrationTable runs all cases in all integrations. The remote ones ask the nodes that start returns.
func (f frameworks) runIntegrationTable(t *testing.T, start func(t *testing.T, policies string) paidCluster) {
	for _, required := range []bool{false, true} {
		policies := fmt.Sprintf(integrationPolicies, required)
		t.Run(fmt.Sprint("daemons, required=", required), func(t *testing.T) {
			t.Parallel()
			c := start(t, policies)
			c.runIntegrationCases(t, required,
				c.remoteGo(t), c.authEndpoint(t), c.envoyAPI(t),
				c.driven(t, "express", f.node(t, "test/driver.js")),
				c.driven(t, "flask", f.python(t, "tests/driver.py", "sync")),
				c.driven(t, "fastapi", f.python(t, "tests/driver.py", "async")))
		})
		t.Run(fmt.Sprint("embedded, required=", required), func(t *testing.T) {
			t.Parallel()
			c, embedded := embeddedGo(t, policies)
			c.runIntegrationCases(t, required, embedded)
		})
	}
}

// A caseRun is one case in one integration.
type caseRun struct {
	integrationCase
	via  integration
	id   string
	want caseResult
}

func (r caseRun) secret() string { return "secret-" + r.id }

// attributes returns what the operation sends.
func (r caseRun) attributes() map[string]string {
	all := map[string]string{"visitor": theVisitor + r.id}
	if r.key != "none" {
		all["api_key"] = "Bearer " + r.secret()
	}
	return all
}

func (c paidCluster) runIntegrationCases(t *testing.T, required bool, all ...integration) {
	var runs []caseRun
	for _, via := range all {
		for _, tc := range integrationCases {
			r := caseRun{tc, via, fmt.Sprintf("%s-%s-%s-%s", via.name, tc.limit, tc.op, tc.key), tc.optional}
			refundsByID := tc.limit == "named" && tc.op == "refund"
			if required && !(refundsByID && via.inProcess) {
				r.want = tc.required
			}
			if !via.lacks[tc.limit] && !via.lacks[tc.op] {
				runs = append(runs, r)
			}
		}
	}
	c.prepareCallers(t, runs)
	bills := map[string]map[string]int{"plan": {}, "api": {}, "public": {}}
	for _, r := range runs {
		do := r.via.admit
		if r.op == "refund" {
			do = r.via.refund
		}
		want := r.want.status
		if r.via.deniesWith429 && want > http.StatusBadRequest {
			want = http.StatusTooManyRequests
		}
		if got := do(r); got != want {
			t.Errorf("%s: status %d, want %d", r.id, got, want)
		}
		if r.want.billed != nobody {
			bills[r.want.bucket][r.want.billed+r.id] = r.want.used
		}
	}
	for _, r := range runs {
		c.checkBuckets(t, r)
	}
	for name, want := range bills {
		c.awaitBill(t, name, want)
	}
}

// prepareCallers issues the keys, makes the checks that are to be refunded, and then revokes and suspends.
func (c paidCluster) prepareCallers(t *testing.T, runs []caseRun) {
	var issued, revoked, suspended []object
	for _, r := range runs {
		hash := policy.HashKey(r.secret())
		issued = append(issued, object{"hash": hash, "tenant": theTenant + r.id})
		switch r.key {
		case "revoked":
			revoked = append(revoked, object{"hash": hash, "revoke": true})
		case "suspended":
			suspended = append(suspended, object{"id": theTenant + r.id, "suspended": true})
		}
	}
	c.call(t, "POST", "api-keys", object{"keys": issued}, nil)
	for _, r := range runs {
		if r.op != "refund" {
			continue
		}
		r.op = "check"
		if r.want.billed == theTenant {
			r.key = "valid"
		}
		for range 2 {
			if got := r.via.admit(r); got != http.StatusOK {
				t.Errorf("%s: the check has status %d", r.id, got)
			}
		}
	}
	c.call(t, "POST", "api-keys", object{"keys": revoked}, nil)
	c.call(t, "POST", "customers", object{"customers": suspended}, nil)
	for _, r := range runs {
		switch r.key {
		case "revoked":
			c.awaitDenial(t, r.secret(), policy.InvalidAPIKey)
		case "suspended":
			c.awaitDenial(t, r.secret(), policy.Suspended)
		}
	}
}

func (c paidCluster) checkBuckets(t *testing.T, r caseRun) {
	used := map[string]int{
		"plan": c.used(t, "plan", theTenant+r.id), "api": c.used(t, "api", theTenant+r.id),
		"public": c.used(t, "public", theVisitor+r.id),
	}
	if r.limit == "rate" { // no report shows an inline limit, so use it up
		r.op = "check"
		used["rate"] = rateInCode
		for used["rate"] >= 0 && r.via.admit(r) == http.StatusOK {
			used["rate"]--
		}
	}
	want := map[string]int{r.want.bucket: r.want.used}
	for bucket, n := range used {
		if n != want[bucket] {
			t.Errorf("%s: %s has counted %d, want %d", r.id, bucket, n, want[bucket])
		}
	}
}
