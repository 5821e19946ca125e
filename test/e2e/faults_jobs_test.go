package e2e

import (
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

const outageJobPolicies = `version: 1
policies:
  hot: {key: [tenant], limits: [{rate: 1/365d, burst: 1M}]}
  direct: {key: [tenant], consistency: direct, limits: [{rate: 1/365d, burst: 1000}]}
  owed: {key: [tenant], consistency: direct, limits: [{rate: 1/365d, burst: 1000}]}
  backend: {key: [tenant], protect: {in_flight: 1}}
`

// TestJobsAfterOutage shows the jobs of node/JOBS.md that retry and catch up, in nodes that took seconds to
// start. It makes changes only after the links to paused nodes are down, so that no socket buffer delivers them.
func TestJobsAfterOutage(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	c := newSlowCluster(t, outageJobPolicies, "--deadline", "1s")
	c.start(0, 1, 2)
	hot, direct, owed := c.keyOf(2, "hot"), c.keyOf(2, "direct"), c.keyOf(2, "owed")

	// n2 pays a reservation from a lease. Then it hands the reservation to the owner, and returns the lease.
	var leased reservation
	c.poll("a lease-backed reservation", func() bool {
		for range 100 {
			leased = c.reserve(1, object{"policy": "hot", "key": hot, "life": "10m"})
			if leased.DecidedBy == "lease" {
				return true
			}
			c.post(1, "/v1/cancel", object{"id": leased.ID}, new(object))
		}
		return false
	})
	c.awaitMetric(1, "drossel_lease_purses", 0)
	c.awaitMetric(2, "drossel_reservations_open", 1)
	c.awaitMetric(2, "drossel_lease_tokens_out", 0)

	// Without a quorum, n1 admits by its fallback, and keeps settlements for the owner n3 and for n2.
	held := c.reserve(0, object{"policy": "direct", "key": direct, "cost": 10, "life": "10m", "request_id": "held"})
	c.awaitRemaining(0, "direct", direct, 990)
	timedOut := c.metric(0, "drossel_checks_timed_out_total")
	for _, d := range c.nodes[1:] {
		d.signal(t, machine.Pause)
	}
	c.poll("a check to time out", func() bool {
		c.check(0, object{"policy": "owed", "key": owed, "check_only": true})
		return c.metric(0, "drossel_checks_timed_out_total") > timedOut
	})
	c.awaitMetric(0, "drossel_links_up", 0)
	c.post(0, "/v1/settle", object{"id": held.ID, "used": object{"requests": 300}}, new(object))
	c.post(0, "/v1/settle", object{"id": leased.ID, "used": object{"requests": 400_000}}, new(object))
	c.check(0, object{"policy": "owed", "key": owed, "cost": 20})
	for _, name := range []string{"drossel_debts_open", "drossel_reservations_owed"} {
		if c.metric(0, name) == 0 {
			t.Errorf("%s is 0 during the outage", name)
		}
	}
	for _, d := range c.nodes[1:] {
		d.signal(t, machine.Resume)
	}
	agreed(t, c.nodes[:]...)
	c.awaitRemaining(0, "direct", direct, 700)
	c.awaitRemaining(0, "owed", owed, 980)
	c.poll("the relayed settlement to be charged", func() bool {
		a := c.check(2, object{"policy": "hot", "key": hot, "check_only": true})
		return !a.Degraded && a.Remaining <= 600_000 && a.Remaining > 350_000 // a late lease counts as used
	})

	// The new owner of a protected backend learns of a call that n3 has admitted.
	call := object{"policy": "backend", "key": c.keyOf(2, "backend"), "life": "10m"}
	c.poll("a call to the backend", func() bool { return c.reserve(0, call).ID != "" })
	c.nodes[2].signal(t, machine.Pause)
	c.poll("the new owner to refuse a second call", func() bool {
		second := c.reserve(1, call)
		if second.ID != "" {
			c.post(1, "/v1/cancel", object{"id": second.ID}, new(object))
		}
		return !second.Allowed && !second.Degraded
	})

	// n3 catches up with what has changed meanwhile.
	c.awaitMetric(0, "drossel_links_up", 1)
	c.awaitMetric(1, "drossel_links_up", 1)
	applied := file(t, "applied.yaml", outageJobPolicies+"  added: {key: [tenant], limits: [{rate: 9/s}]}\n")
	for _, line := range []string{"policy apply " + applied, "breaker open direct", "token new olga --role admin"} {
		c.run(0, line).wants(t, 2, "n3", "not connected")
	}
	c.nodes[2].signal(t, machine.Resume)
	c.await(2, "check added ann --json", `"allowed":true`)
	c.awaitMetric(2, "drossel_breaker_open", 1)
	c.await(2, "token list", "olga")
}
