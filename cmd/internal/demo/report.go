package demo

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// A Report is the result of a run. The guarantee under test is that Admitted does not exceed Bound.
type Report struct {
	Seconds float64 `json:"seconds"`
	Nodes   int     `json:"nodes"`
	// Sums covers all keys. Hot and Others split it into the hot key and the ordinary keys.
	Sums
	Hot    Sums `json:"hot_key"`
	Others Sums `json:"other_keys"`
	// Killed names the killed node, and Lost is the number of keys that it owned. OwnerlessSecs is
	// the time until every partition had an owner again.
	Killed        string  `json:"killed"`
	Lost          int     `json:"lost_keys"`
	OwnerlessSecs float64 `json:"ownerless_seconds"`
	// Disturbed counts how often a live node was mistaken for dead because the machine was too
	// slow. If it is not zero, any key may have restarted from a stale replica.
	Disturbed uint64 `json:"disturbed"`
	// Errors counts checks that returned no decision. It must be zero.
	Errors     int64  `json:"errors"`
	FirstError string `json:"first_error,omitempty"`
	// LeaseMessages counts the lease requests, renewals and returns for all keys. One frame carries
	// many of them.
	LeaseMessages int64 `json:"lease_messages"`
	// HotLeases describes the hot key's leases near the end of the run.
	HotLeases node.LeasedGroup `json:"hot_key_leases"`
}

// Sums holds the totals for a group of keys. OverAdmitted is the excess over the allowance in any
// interval. It is computed per key, so a key that got too little does not offset one that got too
// much.
type Sums struct {
	Checks       int64 `json:"checks"`
	Admitted     int64 `json:"admitted"`
	Bound        int64 `json:"bound"`
	OverAdmitted int64 `json:"over_admitted"`
	// AllowanceCrash and AllowanceRule are the parts of Bound above burst + rate*T. The first
	// covers the killed owner's unreplicated charges, at most one burst, and the second covers
	// admissions by fallbacks. Leases need no allowance, because leased tokens have already left
	// the bucket. AllowanceUsed is the largest excess over burst + rate*t in any interval of length
	// t.
	AllowanceCrash int64 `json:"allowance_crash"`
	AllowanceRule  int64 `json:"allowance_rule"`
	AllowanceUsed  int64 `json:"allowance_used"`
	// Decided counts the checks by decider. LocalShare is the fraction decided by the node that
	// received them.
	Decided    Deciders `json:"decided"`
	LocalShare float64  `json:"local_share"`
	P50        float64  `json:"p50_seconds"`
	P99        float64  `json:"p99_seconds"`

	latencies []time.Duration
}

// Deciders counts checks by what decided them: the receiving node as the owner, a lease, a deny
// lease, another node, or a fallback (Rule).
type Deciders struct {
	Own       int64 `json:"own"`
	Lease     int64 `json:"lease"`
	DenyLease int64 `json:"deny_lease"`
	Forwarded int64 `json:"forwarded"`
	Rule      int64 `json:"rule"`
}

func (n *Deciders) count(d policy.Decision, receiver string) {
	switch {
	case d.Degraded:
		n.Rule++
	case d.DecidedBy == policy.Lease:
		n.Lease++
	case d.DecidedBy == policy.DenyLease:
		n.DenyLease++
	case d.Node == receiver:
		n.Own++
	default:
		n.Forwarded++
	}
}

func (n *Deciders) add(m Deciders) {
	n.Own += m.Own
	n.Lease += m.Lease
	n.DenyLease += m.DenyLease
	n.Forwarded += m.Forwarded
	n.Rule += m.Rule
}

// Kept reports whether the guarantees held: no over-admission and no errors.
func (r *Report) Kept() bool { return r.OverAdmitted == 0 && r.Errors == 0 }

// report computes the Report. All callers must have stopped.
func (l *load) report(c crash, leases node.LeasesStatus) *Report {
	r := &Report{
		Seconds: l.elapsed.Seconds(), Nodes: nodes, LeaseMessages: int64(l.cluster.leaseMessages()),
		Killed: c.victim, OwnerlessSecs: c.ownerless.Seconds(), Disturbed: c.falseFailures,
	}
	for k, owner := range c.owners {
		if owner == c.victim {
			r.Lost++
		}
		row := l.key(k, c)
		r.part(k == hotKey).add(row)
		r.Sums.add(row)
	}
	for _, c := range l.callers {
		r.Errors += c.errors
		if c.lastErr != nil {
			r.FirstError = c.lastErr.Error()
		}
		for _, s := range []*Sums{r.part(c.hot), &r.Sums} {
			s.Decided.add(c.decided)
			s.latencies = append(s.latencies, c.latencies...)
		}
	}
	for _, s := range []*Sums{&r.Hot, &r.Others, &r.Sums} {
		s.finish()
	}
	isHot := func(g node.LeasedGroup) bool { return g.Policy == hotPolicy }
	if i := slices.IndexFunc(leases.Groups, isHot); i >= 0 {
		r.HotLeases = leases.Groups[i]
	}
	return r
}

func (r *Report) part(hot bool) *Sums {
	if hot {
		return &r.Hot
	}
	return &r.Others
}

// key returns the totals of key k.
func (l *load) key(k int, lost crash) (row Sums) {
	var admitted []admission
	for _, c := range l.callers {
		row.Checks += c.checks[k]
		row.AllowanceRule += c.byFallback[k]
		admitted = append(admitted, c.admitted[k]...)
	}
	limit := Limit
	if k == hotKey {
		limit = HotLimit
	}
	row.Admitted = int64(len(admitted))
	used, left := exceeded(limit, admitted, lost.from)
	if lost.owners[k] == lost.victim {
		// The owner can have charged or leased at most the tokens in the bucket at lost.from, plus
		// the refill since.
		row.AllowanceCrash = min(limit.Burst, int64(left)+refill(limit, lost.closed-lost.from)+1)
	}
	if lost.falseFailures > 0 {
		row.AllowanceCrash += limit.Burst
	}
	allowance := row.AllowanceCrash + row.AllowanceRule
	row.Bound = limit.Burst + refill(limit, l.elapsed) + allowance
	row.AllowanceUsed = min(used, allowance)
	row.OverAdmitted = max(0, row.Admitted-row.Bound, used-allowance)
	return row
}

func (s *Sums) add(k Sums) {
	s.Checks += k.Checks
	s.Admitted += k.Admitted
	s.Bound += k.Bound
	s.OverAdmitted += k.OverAdmitted
	s.AllowanceCrash += k.AllowanceCrash
	s.AllowanceRule += k.AllowanceRule
	s.AllowanceUsed += k.AllowanceUsed
}

// finish computes LocalShare and the latency quantiles.
func (s *Sums) finish() {
	if s.Checks == 0 {
		return
	}
	s.LocalShare = float64(s.Decided.Own+s.Decided.Lease+s.Decided.DenyLease) / float64(s.Checks)
	slices.Sort(s.latencies)
	n := len(s.latencies)
	s.P50, s.P99 = s.latencies[n/2].Seconds(), s.latencies[n*99/100].Seconds()
}
