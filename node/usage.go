package node

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/rules"
	"github.com/drossel-dev/drossel/node/meter"
)

// KeyUsage says how much one key has used of each of its limits. It has no Limits if nothing limits the key.
type KeyUsage struct {
	Policy string       `json:"policy"`
	Key    string       `json:"key"`
	Limits []LimitUsage `json:"limits"`
}

// LimitUsage is the state of one limit. The numbers are exact decimals, and those of a price are in the currency.
type LimitUsage struct {
	Name string `json:"name"`
	Unit string `json:"unit"`
	// Limit is what is included, and MaxOverage how much more is admitted.
	Limit      json.Number `json:"limit"`
	MaxOverage json.Number `json:"max_overage"`
	// Used includes Overage, what is reserved, and what other nodes have on lease. It is at most Limit + MaxOverage.
	Used      json.Number `json:"used"`
	Overage   json.Number `json:"overage"`
	Remaining json.Number `json:"remaining"`
	// Renews is the end of the window of a quota. Of other limits it is when they are full again, and zero if they are full.
	Renews time.Time `json:"renews,omitzero"`
}

// usagePatience is how long Usage waits for an owner.
const usagePatience = 2 * time.Second

// Usage says how much a key has used, and takes nothing. The request names the policy and the key, and has the attributes that choose its limits,
// such as the tier. The error wraps policy.ErrInvalid, policy.ErrUnknownPolicy or policy.ErrUnavailable. Safe for concurrent use.
func (n *Node) Usage(ctx context.Context, req policy.Request) (KeyUsage, error) {
	if err := n.accepts(ctx); err != nil {
		return KeyUsage{}, err
	}
	r, err := n.rules.Load().Rule(req.Policy)
	if err != nil {
		return KeyUsage{}, err
	}
	req.CheckOnly, req.Refund = true, false
	u := KeyUsage{Policy: req.Policy, Key: r.Policy.KeyText(&req), Limits: []LimitUsage{}}
	pl, q, err := n.planOfKey(ctx, r, &req)
	if pl == nil || err != nil {
		return u, err
	}
	for i := range pl.Limits {
		if !pl.Policy.Lacks(i) {
			l, err := n.limitUsage(ctx, pl.Unscaled(), i, q, &req)
			if err != nil {
				return KeyUsage{}, err
			}
			u.Limits = append(u.Limits, l)
		}
	}
	return u, nil
}

// planOfKey returns the limits that a key has now, or nil if it has none, and a request for its bucket.
func (n *Node) planOfKey(ctx context.Context, r *rules.Rule, req *policy.Request) (pl *rules.Plan, q request, err error) {
	if pl = r.Plans(req).Enforced; pl == nil {
		return nil, q, nil
	}
	if pl.Policy.Strict.Shards > 1 {
		return nil, q, fmt.Errorf("%w: policy %s is divided into shards, so no place has its whole count: sum up its usage events", policy.ErrInvalid, pl.Name)
	}
	if err := n.read(pl, req, &q); err != nil || pl.IsStrict() {
		return pl, q, err
	}
	own, _, err := n.keyLimits.Get(ctx, q.id)
	if err == nil && own.Text != "" {
		pl, err = r.Override(own.Text, pl)
	}
	return pl.For(req), q, err
}

// lookAt looks at one limit of a key. It is the only one that the look costs anything, so it is the one that answers.
func (n *Node) lookAt(ctx context.Context, pl *rules.Plan, i int, q request, req *policy.Request) (d policy.Decision, err error) {
	q.checkOnly, q.shadow = true, true // as in shadow mode, it does not count as a check
	q.cost, q.each = 1, make([]int64, len(pl.Limits))
	q.each[i] = 1
	if until := n.elapsed() + usagePatience; pl.IsStrict() {
		err = n.askRedisOrFallBack(ctx, pl, &q, req, until, true, &d)
	} else {
		err = n.askOwner(ctx, pl, &q, req, until, &d)
	}
	if err == nil && (d.Degraded || q.plan != nil || d.LimitName != pl.Limits[i].Name) {
		err = fmt.Errorf("%w: whoever has the counts of this key can't be asked, or its limits are changing: try again", policy.ErrUnavailable)
	}
	return d, err
}

// decimal writes an amount, or 0 if it is negative. Money is given in billionths.
func decimal(amount int64, money bool) json.Number {
	text := meter.Decimal(max(amount, 0), money)
	if money {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	return json.Number(text)
}

func (n *Node) limitUsage(ctx context.Context, pl *rules.Plan, i int, q request, req *policy.Request) (u LimitUsage, err error) {
	d, err := n.lookAt(ctx, pl, i, q, req)
	if err != nil {
		return u, err
	}
	l := &pl.Limits[i]
	number := func(amount int64) json.Number { return decimal(amount, pl.Policy.IsPrice(i)) }
	u = LimitUsage{
		Name: l.Name, Unit: d.Unit, Limit: number(l.Capacity() - l.Overage()), MaxOverage: number(l.Overage()),
		Used: number(l.Capacity() - d.Remaining), Overage: number(l.Overage() - d.Remaining), Remaining: number(d.Remaining),
	}
	now := time.Now()
	if !n.timed {
		now = time.Unix(0, int64(n.clock.Now()))
	}
	if l.Algorithm == bucket.CalendarWindow || l.Algorithm == bucket.FixedWindow {
		u.Renews = time.Unix(0, l.WindowAt(now.UnixNano()).End).UTC()
	} else if d.ResetAfter > 0 {
		u.Renews = now.Add(d.ResetAfter).Round(time.Second).UTC()
	}
	return u, nil
}
