package record

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/apikeys"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/node/meter"
)

// IdempotencyWindow is how long an admitted request with an ID is remembered, by limits and by billing.
const IdempotencyWindow = booking.IDWindow

// Usage passes the usage of admitted requests to the meter. All methods are safe for concurrent use.
type Usage struct {
	// Overrides has the stored tiers, which replace those of requests. It may be set before the first use.
	Overrides *keystore.Cache

	cl      *cluster.Cluster
	rules   *rules.Active
	meter   *meter.Meter // or nil
	denials *Denials
	issued  issuedCache

	unmetered, denied, unremembered atomic.Uint64
}

// NewUsage returns a Usage. If m is nil nothing is billed, and policies with exact usage deny.
func NewUsage(cl *cluster.Cluster, active *rules.Active, m *meter.Meter, denials *Denials) *Usage {
	return &Usage{cl: cl, rules: active, meter: m, denials: denials}
}

// Stats returns how many requests of metered policies were admitted without a meter, and how many
// were denied because their usage could not be stored.
func (u *Usage) Stats() (unmetered, denied uint64) { return u.unmetered.Load(), u.denied.Load() }

// Sum is the fast path of Check, for a plain check of a policy whose usage is only summed in memory.
// It reports whether the request was one.
func (u *Usage) Sum(r *rules.Rule, req *policy.Request, d *policy.Decision) bool {
	m := u.meter
	if !r.Sums || !d.Allowed || d.Overage || d.LimitName == "" || !req.IsTake() || m == nil || m.Refuses(false) {
		return false
	}
	if tier := u.storedTier(r, req); tier == "" && r.Policy.BillsKey(req) {
		m.AddRequests(r.Policy.UsageName(), req.Key, max(req.Cost, 1))
	} else {
		addSums(m, r, req, tier)
	}
	return true
}

func addSums(m *meter.Meter, r *rules.Rule, req *policy.Request, storedTier string) {
	p := r.Policy
	b, ok := p.Bill(req)
	if !ok {
		return
	}
	if b.Subject == policy.UnknownSubject {
		r.Set.CountsOf(p.Name).NoSubject.Add(1)
	}
	b.Tier = cmp.Or(storedTier, b.Tier)
	s, requests := meter.Series{Policy: p.UsageName(), Subject: b.Subject, Tier: b.Tier, Model: b.Model}, requestsOf(req)
	for _, s.Unit = range p.MeteredUnits() {
		var amount int64
		if amount, s.Money = p.Amount(&b, s.Unit, requests, req.Costs); amount > 0 {
			s.Estimated = s.Money && p.GuessesPrice(&b, requests, req.Costs)
			m.Add(&s, amount)
		}
	}
}

func requestsOf(req *policy.Request) int64 { return req.RequestCount() }

// Check meters a decided request. named and replaced are the arguments of rules.Set.Match. If refuse is
// true the usage could not be stored, and the caller must refund and deny the request. A request
// with an identity is metered once.
func (u *Usage) Check(
	set *rules.Set, named *rules.Rule, replaced []string, id Identity, req *policy.Request, d *policy.Decision,
) (refuse bool, err error) {
	if !d.Allowed || req.CheckOnly {
		u.lateCharges(set, named, replaced, id, req, d, nil)
		return false, nil
	}
	if charged := u.rules.Charged(req); charged != nil { // a refund corrects the bill that its check had
		set, named = charged, nil
	}
	var billBuf [4]rules.Billed
	bills, err := u.billsOf(set, named, replaced, req, d, billBuf[:0])
	if err != nil || len(bills) == 0 {
		return false, err
	}
	exact := isExact(bills)
	if !u.accepts(exact) && !req.Refund {
		return true, nil
	}
	if id.Number != 0 {
		return u.checkOnce(id, bills, req, d) != nil, nil
	}
	var useBuf [4]meter.Use
	uses := useBuf[:0]
	for i := range bills {
		uses = appendUses(uses, &bills[i], consumedBy(req, d))
	}
	return u.store(uses, exact, exact && !req.Refund) != nil, nil
}

// lateCharges meters the tokens that policies with cost.after have charged, although another limit has denied
// their report.
func (u *Usage) lateCharges(
	set *rules.Set, named *rules.Rule, replaced []string, id Identity, req *policy.Request, d *policy.Decision,
	estimated []string,
) {
	switch keys := set.Policies.APIKeys(); {
	case len(req.Costs) == 0, !req.IsTake(), req.Limit != nil: // it reports no tokens
		return
	case req.Phase == policy.Admission, req.MaxWait != 0: // its request is yet to be served
		return
	case d.LimitName == "", keys != nil && d.Policy == keys.Invalid: // it has not reached its limits
		return
	}
	bills, _ := u.billsOf(set, named, replaced, req, d, nil) // deciding it has validated it
	bills = slices.DeleteFunc(bills, func(b rules.Billed) bool { return !b.Policy.CostAfter })
	if len(bills) == 0 {
		return
	}
	if id.Number != 0 {
		_ = u.checkOnce(id, bills, req, d) // it is denied already
		return
	}
	var uses []meter.Use
	for i := range bills {
		uses = appendUses(uses, &bills[i], consumed{Tokens: req.Costs, estimated: estimated})
	}
	_ = u.store(uses, isExact(bills), false) // cannot fail
}

// checkOnce meters a request with an identity. Each policy's usage is claimed separately, so that it
// counts once even if the repetition has other policies. If the meter has no room for a claim, the
// request is billed like one without an ID, and its decision is marked as degraded.
func (u *Usage) checkOnce(id Identity, bills []rules.Billed, req *policy.Request, d *policy.Decision) error {
	if u.meter == nil {
		return nil
	}
	exact := isExact(bills)
	if exact {
		defer u.meter.Sync()
	}
	mayRefuse := exact && !req.Refund
	var unclaimed []meter.Use
	for i := range bills {
		once := meter.Once{
			Number: u.billingNumber(id.Number, bills[i:i+1], req), Window: IdempotencyWindow, IsCheck: true,
			Uses: appendUses(nil, &bills[i], consumedBy(req, d)),
		}
		err := u.meter.Await(once, mayRefuse)
		if errors.Is(err, meter.ErrBacklog) {
			unclaimed = append(unclaimed, once.Uses...)
		} else if err != nil && mayRefuse {
			return err
		}
	}
	if len(unclaimed) == 0 {
		return nil
	}
	d.Degraded = true
	u.unremembered.Add(1)
	return u.store(unclaimed, exact, mayRefuse)
}

// UnrememberedIDs returns how many requests with an ID were billed without a claim.
func (u *Usage) UnrememberedIDs() uint64 { return u.unremembered.Load() }

// Together meters requests that were decided as one, if all were admitted. The usage of all is stored
// or of none; refuse is as for Check. replacedFor returns the policies that a request skips, and may be nil.
// isGuess is set if a gateway's hits are ambiguous; see guessedUnits.
func (u *Usage) Together(
	set *rules.Set, replacedFor func(request int) []string, reqs []policy.Request, results []policy.Result, isGuess bool,
) (refuse bool) {
	if replacedFor == nil {
		replacedFor = func(int) []string { return nil }
	}
	if slices.ContainsFunc(results, func(r policy.Result) bool { return r.Err != nil || !r.Decision.Allowed }) {
		for i := range reqs {
			if results[i].Err == nil {
				u.lateCharges(set, nil, replacedFor(i), Identity{}, &reqs[i], &results[i].Decision, guessedUnits(&reqs[i], isGuess))
			}
		}
		return false
	}
	var uses []meter.Use
	exact := false
	for i := range reqs {
		req, r := &reqs[i], &results[i]
		if !req.IsTake() || req.Limit != nil {
			continue
		}
		var bills []rules.Billed
		if bills, r.Err = u.billsOf(set, nil, replacedFor(i), req, &r.Decision, nil); r.Err != nil {
			continue
		}
		c := consumedBy(req, &r.Decision)
		c.estimated = guessedUnits(req, isGuess)
		for j := range bills {
			c.isPriceExact = isGuess && !slices.ContainsFunc(bills[j].Policy.PricedUnits(), c.isEstimated)
			uses = appendUses(uses, &bills[j], c)
		}
		exact = exact || isExact(bills)
	}
	return len(uses) > 0 && (!u.accepts(exact) || u.store(uses, exact, exact) != nil)
}

// guessedUnits returns the units that are estimates if a gateway's hits are ambiguous: requests, and those in which
// the same hits count again.
func guessedUnits(req *policy.Request, isGuess bool) []string {
	if !isGuess || !req.SkipMissing || req.Phase == policy.Completion {
		return nil
	}
	units := []string{policy.Requests}
	for unit, hits := range req.Costs {
		if hits == req.Cost {
			units = append(units, unit)
		}
	}
	return units
}

// Refuses reports whether the usage of a request could not be stored now.
func (u *Usage) Refuses(set *rules.Set, req *policy.Request, isReservation bool) bool {
	if !set.Meters || req.Limit != nil {
		return false
	}
	m := u.meter
	refusesExact := m == nil || m.Refuses(true)
	refusesAll := m != nil && (m.Refuses(false) || (isReservation && m.RefusesReservations()))
	if !refusesExact && !refusesAll {
		return false
	}
	bills, err := u.billsOf(set, nil, nil, req, new(policy.Decision), nil)
	return err == nil && len(bills) > 0 && (refusesAll || isExact(bills))
}

// Refusal returns and records the denial of a request whose usage cannot be stored.
func (u *Usage) Refusal(policyName string, req *policy.Request) policy.Decision {
	u.denied.Add(1)
	d := policy.Decision{
		Degraded: true, DecidedBy: policy.Timeout, RetryAfter: time.Second, Policy: policyName, Node: u.cl.Name,
	}
	u.denials.Denied(nil, 0, req, &d)
	return d
}

// billsOf appends the policies that meter an admitted request. If named is nil, it looks up the policy
// that the request names.
func (u *Usage) billsOf(
	set *rules.Set, named *rules.Rule, replaced []string, req *policy.Request, d *policy.Decision, into []rules.Billed,
) ([]rules.Billed, error) {
	if d.DecidedBy == policy.InvalidAPIKey || d.DecidedBy == policy.MissingKey { // a refund of what was never admitted
		return nil, nil
	}
	if named == nil && req.Policy != "" {
		if named, _ = set.Rule(req.Policy); named == nil { // the policy was removed meanwhile
			return nil, nil
		}
	}
	bills, err := set.Bills(named, replaced, req, into)
	if err == nil && len(bills) > 0 && d.LimitName == "" { // no limit has validated the costs
		err = bills[0].Policy.CheckCosts(req)
	}
	for i := range bills {
		b := &bills[i]
		if b.Subject == policy.UnknownSubject {
			set.CountsOf(b.Policy.Name).NoSubject.Add(1)
		}
		if !u.mayHaveStoredTier(b.Policy) {
			continue
		}
		r, _ := set.Rule(b.Policy.Name)
		own := *req
		if named != nil && r != named {
			own = named.Policy.Besides(req)
		}
		b.Tier = cmp.Or(u.storedTier(r, &own), b.Tier)
	}
	return bills, err
}

func (u *Usage) mayHaveStoredTier(p *policy.Policy) bool {
	return len(p.Tiers) > 0 && u.Overrides != nil && !u.Overrides.IsEmpty()
}

// storedTier returns the tier in the override of a request's key, or "". Deciding the request has cached it.
func (u *Usage) storedTier(r *rules.Rule, req *policy.Request) string {
	if !u.mayHaveStoredTier(r.Policy) {
		return ""
	}
	id, err := apikeys.BucketID(u.cl, r.Policy, req)
	if err != nil {
		return ""
	}
	override, _ := u.Overrides.Find(id)
	return r.StoredTier(override.Text)
}

func isExact(bills []rules.Billed) bool {
	return slices.ContainsFunc(bills, func(b rules.Billed) bool { return b.Policy.Usage.Exact })
}

// billingNumber returns the number under which a request is billed once. It includes the keys, because
// different keys may use the same request ID.
func (u *Usage) billingNumber(number uint64, bills []rules.Billed, req *policy.Request) uint64 {
	text := binary.BigEndian.AppendUint64(nil, number)
	for _, b := range bills {
		if b.Policy.HasAPIKey() {
			text, _ = b.Policy.AppendKeyWithScheme(text, req, "")
		} else {
			text, _ = b.Policy.AppendKey(text, req) // without a key, the subject tells customers apart
		}
		text = fmt.Appendf(text, "%q%q", b.Policy.StoredName(), b.Subject)
	}
	return xxhash.Sum64(text)
}

// consumed is what one request has used. Its exported fields are part of reservation IDs.
type consumed struct {
	Requests  int64
	Tokens    map[string]int64 `json:",omitempty"`
	Request   string           `json:",omitempty"` // the request ID
	Overage   string           `json:",omitempty"` // the policy that admitted it as overage
	estimated []string         // the units that are estimates
	refunds   int64            // see meter.Marks

	isPriceExact   bool // despite estimates, because the price does not depend on them
	isPriceGuessed bool // the policy file lacks a price
}

func (c *consumed) isEstimated(unit string) bool { return slices.Contains(c.estimated, unit) }

func (c *consumed) isPriceEstimated() bool {
	return c.isPriceGuessed || (len(c.estimated) > 0 && !c.isPriceExact)
}

func consumedBy(req *policy.Request, d *policy.Decision) consumed {
	c := consumed{Requests: requestsOf(req), Tokens: req.Costs, Request: req.ID}
	if req.Refund {
		c.refunds = time.Now().Add(-min(req.Ago, rules.MaxAgo)).Unix()
	} else if d.Overage {
		c.Overage = d.Policy
	}
	return c
}

// billedAs returns c for a policy whose usage events have the given name.
func (c consumed) billedAs(policyName, name string) consumed {
	if c.Overage == policyName {
		c.Overage = name
	} else {
		c.Overage = ""
	}
	return c
}

// appendUses appends what one policy meters of a request.
func appendUses(uses []meter.Use, b *rules.Billed, c consumed) []meter.Use {
	p := b.Policy
	c = c.billedAs(p.Name, p.UsageName())
	c.isPriceGuessed = p.GuessesPrice(&b.Bill, c.Requests, c.Tokens)
	for _, unit := range p.MeteredUnits() {
		amount, money := p.Amount(&b.Bill, unit, c.Requests, c.Tokens)
		uses = c.appendUse(uses, p.UsageName(), &b.Bill, unit, amount, money, p.Usage.PerRequest)
	}
	return uses
}

// appendUse appends the amount that a policy meters of c in one unit, unless it is zero.
func (c *consumed) appendUse(
	uses []meter.Use, name string, b *policy.Bill, unit string, amount int64, money, perRequest bool,
) []meter.Use {
	if amount <= 0 {
		return uses
	}
	uses = append(uses, meter.Use{Amount: amount, Series: meter.Series{
		Policy: name, Subject: b.Subject, Unit: unit, Tier: b.Tier, Model: b.Model,
		Marks: meter.Marks{
			Refunds: c.refunds, Money: money, Overage: c.Overage == name,
			Estimated: c.isEstimated(unit) || (money && c.isPriceEstimated()),
		},
	}})
	if last := &uses[len(uses)-1]; perRequest {
		last.At, last.Request = time.Now(), c.Request
	}
	return uses
}

// accepts reports whether a new request may be admitted without the risk of losing its usage.
func (u *Usage) accepts(exact bool) bool {
	if u.meter != nil {
		return !u.meter.Refuses(exact)
	}
	if !exact {
		u.unmetered.Add(1)
	}
	return !exact
}

// store passes uses to the meter. Exact ones are on disk when it returns. Only with mayRefuse can the
// meter refuse them.
func (u *Usage) store(uses []meter.Use, exact, mayRefuse bool) error {
	switch m := u.meter; {
	case m == nil:
		return nil
	case exact:
		defer m.Sync()
	case !slices.ContainsFunc(uses, func(use meter.Use) bool { return !use.At.IsZero() }):
		for i := range uses {
			m.Add(&uses[i].Series, uses[i].Amount)
		}
		return nil
	}
	return u.meter.Record(uses, mayRefuse)
}

var errNoMeter = errors.New("this node does not meter usage")

// storeOnce is store for usage that other nodes may report too. It fails only if the usage is exact,
// or with meter.ErrBacklog.
func (u *Usage) storeOnce(exact bool, once meter.Once) error {
	err := errNoMeter
	if u.meter != nil {
		err = u.meter.Await(once, exact)
	}
	if !exact && !errors.Is(err, meter.ErrBacklog) {
		return nil
	}
	if err == nil {
		u.meter.Sync()
	}
	return err
}
