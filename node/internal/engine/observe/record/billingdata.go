package record

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/meter"
)

// A BillingData is the billing data of a reservation, and travels in its ID.
//
// A reservation may be settled at any node, several times, or never. So every node that sees it reports
// it to its own meter, and the first claim of its Number counts.
type BillingData struct {
	Number uint64
	Bills  map[string]policy.Bill // by policy
	// Numbers, if set, replaces Number by one number for each policy. Then each policy bills once, even if
	// a repetition of the request has other policies.
	Numbers map[string]uint64 `json:",omitempty"`
	// Names has, by policy, the names of usage events that differ from the policy's.
	Names map[string]string `json:",omitempty"`
	// Tariffs are by policy. IDs of older versions lack them.
	Tariffs  map[string]policy.Tariff `json:",omitempty"`
	consumed                          // what is reserved
	Limited  []string                 `json:",omitempty"` // units that a limit counts directly, not only by their price
	// Cached is the number of reserved input tokens that were priced as read from the cache.
	Cached int64 `json:",omitempty"`
	// Watched are the keys whose quotas have thresholds. Billing data may have nothing else.
	Watched []json.RawMessage `json:",omitempty"`
}

// IsBilled reports whether some policy meters the reservation. t may be nil.
func (t *BillingData) IsBilled() bool { return t != nil && len(t.Bills) > 0 }

// Claims returns the parts of billing data that are claimed separately. They must not be modified.
func (t *BillingData) Claims() []*BillingData {
	if t.Numbers == nil {
		return []*BillingData{t}
	}
	var parts []*BillingData
	for name, number := range t.Numbers {
		part := *t
		part.Number = number
		part.Numbers = nil
		part.Bills = map[string]policy.Bill{name: t.Bills[name]}
		parts = append(parts, &part)
	}
	return parts
}

// A Term is the time in which a reservation can be settled.
type Term struct {
	Ends   int64 // in Unix time
	Length time.Duration
}

// Left returns how long the reservation can still be settled, but at least a second.
func (t Term) Left() time.Duration { return max(time.Until(time.Unix(t.Ends, 0)), time.Second) }

// Window returns how long a claim is remembered. It is rounded, so that claims share few limits.
func (t Term) Window() time.Duration { return (t.Length + claimSlack).Round(time.Minute) }

const (
	// claimWait is how long a node waits for the claim of another one that saw the reservation first.
	claimWait = 30 * time.Second
	// claimSlack is how long a claim is remembered beyond the reservation's term.
	claimSlack = 2 * time.Minute
)

// NewBillingData returns the billing data of an admitted reservation, or nil if no policy meters it. limited
// reports whether some limit counts a unit. If refuse is true, the caller must cancel and deny the
// reservation.
func (u *Usage) NewBillingData(
	set *rules.Set, req *policy.Request, res *policy.Reservation, number uint64, limited func(unit string) bool,
) (t *BillingData, refuse bool, err error) {
	bills, err := u.billsOf(set, nil, nil, req, &res.Decision, nil)
	if err != nil || len(bills) == 0 {
		return nil, false, err
	}
	t = &BillingData{
		Number: u.billingNumber(^number, bills, req), Bills: make(map[string]policy.Bill),
		Tariffs: make(map[string]policy.Tariff), consumed: consumedBy(req, &res.Decision),
	}
	if len(bills) > 1 && req.ID != "" {
		t.Numbers = make(map[string]uint64)
		for i, b := range bills {
			t.Numbers[b.Policy.Name] = u.billingNumber(^number, bills[i:i+1], req)
		}
	}
	t.Cached = res.Costs[policy.InputTokens] * int64(req.CachedPercent) / 100
	t.Tokens, t.Request = make(map[string]int64), meter.Text(t.Request)
	for _, b := range bills {
		b.Subject = meter.Text(b.Subject)
		b.Tier = meter.Text(b.Tier)
		b.Model = meter.Text(b.Model)
		t.Bills[b.Policy.Name], t.Tariffs[b.Policy.Name] = b.Bill, b.Policy.Tariff(&b.Bill)
		if name := b.Policy.UsageName(); name != b.Policy.Name {
			if t.Names == nil {
				t.Names = make(map[string]string)
			}
			t.Names[b.Policy.Name] = name
		}
	}
	for _, unit := range bills[0].Policy.BroughtUnits() {
		t.Tokens[unit] = res.Costs[unit]
		if limited(unit) {
			t.Limited = append(t.Limited, unit)
		}
	}
	if req.Attributes["model"] != "" || req.Attributes["upstream"] != "" {
		t.addModelUnits(bills)
	}
	return t, !u.accepts(isExact(bills)) || u.meter != nil && u.meter.RefusesReservations(), nil
}

// addModelUnits lets the settlement of a call to a model report its tokens, and bills them, even if the
// policy file does not mention their units. Checks still reject such units, because no limit counts them.
func (t *BillingData) addModelUnits(bills []rules.Billed) {
	for _, unit := range [...]string{policy.InputTokens, "output_tokens"} {
		if _, known := t.Tokens[unit]; known {
			continue
		}
		for _, b := range bills {
			if len(b.Policy.Usage.Units) > 0 {
				continue
			}
			tariff := t.Tariffs[b.Policy.Name]
			tariff.Units = append(slices.Clip(tariff.Units), unit)
			t.Tariffs[b.Policy.Name] = tariff
			t.Tokens[unit] = 0
		}
	}
}

// Seal encodes billing data. It is encrypted, because it names the customer. Afterwards the caller may
// modify only t.Tokens, and may read the rest only until it passes the result on.
func (u *Usage) Seal(t *BillingData) []byte {
	text, _ := json.Marshal(t) // it has only strings and integers
	sealed := u.cl.Secrets.Billing.Seal(nil, nil, text, nil)
	u.issued.put(sealed, t)
	return sealed
}

// Open decodes sealed billing data. It returns nil if there is none.
func (u *Usage) Open(sealed []byte) *BillingData {
	if sealed == nil {
		return nil
	}
	if t := u.issued.take(sealed); t != nil {
		return t
	}
	var t *BillingData // it escapes, so it is declared only here
	text, err := u.cl.Secrets.Billing.Open(nil, nil, sealed, nil)
	if err != nil || json.Unmarshal(text, &t) != nil {
		return nil
	}
	return t
}

// Begun bills what is reserved as an estimate, unless the reservation is settled or renewed in time.
// It fails only if exact usage could not be stored, or with meter.ErrBacklog.
func (u *Usage) Begun(t *BillingData, term Term) (err error) {
	c := t.consumed
	c.estimated = append(slices.Collect(maps.Keys(c.Tokens)), policy.Requests)
	for _, part := range t.Claims() {
		once := meter.Once{Number: part.Number, Delay: term.Left() + claimWait, Unless: part.renewal(term)}
		once.Reserved = maps.Clone(t.Tokens)
		err = cmp.Or(err, u.storeBillingData(part, term, c, policy.Served{CacheRead: t.Cached}, once))
	}
	return err
}

// Renewed claims that a reservation continues beyond its former term, so that nodes which know only
// that term do not bill it as abandoned. It fails as Begun does.
func (u *Usage) Renewed(t *BillingData, former, term Term) (err error) {
	for _, part := range t.Claims() {
		err = cmp.Or(err, u.storeBillingData(part, term, consumed{}, policy.Served{}, meter.Once{Number: part.renewal(former)}))
	}
	return err
}

// renewal returns the number that is claimed when a term is renewed.
func (t *BillingData) renewal(term Term) uint64 { return t.Number ^ uint64(term.Ends) }

// An Ending describes how a reservation has ended.
type Ending struct {
	Used      map[string]int64 // by unit
	Served    policy.Served
	Estimate  bool // Used is the caller's estimate
	Cancelled bool // nothing is billed
	Repeated  bool // it had ended before
}

// Ended bills a settled or cancelled reservation. It fails as Begun does.
func (u *Usage) Ended(t *BillingData, term Term, e Ending) error {
	once, c := meter.Once{}, consumed{}
	if !e.Cancelled {
		c = t.settled(e.Used, e.Estimate)
	}
	if e.Repeated { // the node that saw the first settlement may have crashed
		once.Delay = claimWait
	}
	if u.meter == nil {
		u.unmetered.Add(1)
	}
	for _, part := range t.Claims() {
		once.Number = part.Number
		if err := u.storeBillingData(part, term, c, e.Served, once); err != nil {
			return fmt.Errorf("%w: the usage could not be stored: retry later, or at another node: %w",
				policy.ErrUnavailable, err)
		}
	}
	return nil
}

// Unreported returns the units that keep their estimate in a settlement. As in the limits, that is each
// omitted unit, unless it counts only by its price and the caller has reported other units.
func (t *BillingData) Unreported(used map[string]int64) (units []string) {
	_, requests := used[policy.Requests]
	none := len(used) == 0 || len(used) == 1 && requests
	for unit := range t.Tokens {
		if _, ok := used[unit]; !ok && (none || slices.Contains(t.Limited, unit)) {
			units = append(units, unit)
		}
	}
	return units
}

// settled returns what a settlement bills.
func (t *BillingData) settled(used map[string]int64, estimate bool) consumed {
	c := t.consumed
	c.Tokens = maps.Clone(used)
	if requests, ok := used[policy.Requests]; ok {
		c.Requests = requests
		delete(c.Tokens, policy.Requests)
	}
	if len(c.Tokens) == 0 {
		c.Tokens = make(map[string]int64)
	} else if estimate {
		c.estimated = slices.Collect(maps.Keys(c.Tokens))
	}
	for _, unit := range t.Unreported(used) {
		if reserved := t.Tokens[unit]; reserved > 0 {
			c.Tokens[unit], c.estimated = reserved, append(c.estimated, unit)
		}
	}
	return c
}

// storeBillingData bills c under the policies of the billing data. What cannot be billed is reported as a gap.
func (u *Usage) storeBillingData(t *BillingData, term Term, c consumed, served policy.Served, once meter.Once) error {
	exact := false
	for name, bill := range t.Bills {
		tariff, ok := u.tariffOf(t, name)
		c := c.billedAs(name, cmp.Or(t.Names[name], name))
		name = cmp.Or(t.Names[name], name)
		if !ok {
			once.Lost = appendLost(once.Lost, name, bill, c)
			continue
		}
		for part, tokens := range served.ByModel(c.Tokens) {
			bill, tariff, c := bill, tariff, c
			if part != (policy.Served{}) {
				u.rules.Load().Policies.Reprice(&bill, &tariff, part)
			}
			c.Tokens = tokens
			if requests, ok := tokens[policy.Requests]; ok && served.Extras != nil { // the part of another model has 0
				c.Requests = requests
			}
			once.Uses = c.appendTariff(once.Uses, name, &bill, &tariff)
			once.Uses = c.appendCached(once.Uses, name, &bill, &tariff, &part)
		}
		exact = exact || tariff.Exact
	}
	once.Window = term.Window()
	return u.storeOnce(exact, once)
}

// appendTariff appends what a tariff meters of c.
func (c *consumed) appendTariff(uses []meter.Use, name string, b *policy.Bill, t *policy.Tariff) []meter.Use {
	c.isPriceGuessed = t.Unpriced() || t.GuessesPrice(c.Requests, c.Tokens)
	for _, unit := range t.Units {
		amount, money := t.Amount(b, unit, c.Requests, c.Tokens)
		uses = c.appendUse(uses, name, b, unit, amount, money, t.PerRequest)
	}
	return uses
}

// cacheUnits are the parts of the input that reports show, so that a price can be recomputed.
var cacheUnits = [...]string{"cache_read_tokens", "cache_write_tokens", "cache_write_1h_tokens"}

// appendCached appends the cacheUnits of a call, if its input is metered.
func (c *consumed) appendCached(
	uses []meter.Use, name string, b *policy.Bill, t *policy.Tariff, served *policy.Served,
) []meter.Use {
	if !slices.Contains(t.Units, policy.InputTokens) {
		return uses
	}
	for i, tokens := range [...]int64{served.CacheRead, served.CacheWrite, served.CacheWrite1h} {
		if tokens > 0 && !slices.Contains(t.Units, cacheUnits[i]) {
			uses = c.appendUse(uses, name, b, cacheUnits[i], tokens, false, false)
			uses[len(uses)-1].HistoryOnly = true
		}
	}
	return uses
}

// tariffOf returns the tariff of one of billing data's policies. Billing data of an older version has none, and
// is billed by the current policy of that name. ok is false if that is gone or no longer metered.
func (u *Usage) tariffOf(t *BillingData, name string) (tariff policy.Tariff, ok bool) {
	if tariff, ok = t.Tariffs[name]; ok {
		return tariff, true
	}
	r, _ := u.rules.Load().Rule(name)
	if r == nil || r.Policy.Usage == nil {
		return tariff, false
	}
	bill := t.Bills[name]
	return r.Policy.Tariff(&bill), true
}

// appendLost appends the most that c may have cost under an unknown tariff, in each unit but money.
func appendLost(lost []meter.Use, name string, b policy.Bill, c consumed) []meter.Use {
	for _, unit := range append(slices.Collect(maps.Keys(c.Tokens)), policy.Requests) {
		worst := policy.Tariff{Weighted: unit}
		amount, _ := worst.Amount(&b, unit, c.Requests, c.Tokens)
		lost = c.appendUse(lost, name, &b, unit, amount, false, false)
	}
	return lost
}

// Peek is Open for a caller that only reads the billing data, before another opens it.
func (u *Usage) Peek(sealed []byte) *BillingData {
	t := u.Open(sealed)
	if t == nil {
		return nil
	}
	kept := *t
	kept.Bills = maps.Clone(t.Bills)
	kept.Tariffs = maps.Clone(t.Tariffs)
	u.issued.put(sealed, &kept)
	return t
}
