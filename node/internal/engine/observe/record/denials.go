package record

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/activity"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/deniallog"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/blocks"
)

// DenialsConfig is the environment of Denials.
type DenialsConfig struct {
	Cluster *cluster.Cluster
	Rules   *rules.Active
	// Keep is how long denials can be explained. If it is 0 they are only counted until StartKeeping,
	// and the functions below are not called.
	Keep time.Duration
	// Writer receives the log of denials. It may be nil.
	Writer io.Writer
	// BreakerText says who opened the breaker of a policy, and why.
	BreakerText func(policy string) string
	// Look returns the state of one limit of a key, and takes nothing.
	Look func(ctx context.Context, k rules.Key, limit int) (policy.Decision, error)
}

// Denials records the denials of this node's callers, and who uses up limits that are more than half
// used. All methods are safe for concurrent use.
type Denials struct {
	Requests Requests
	Errors   Errors
	Models   activity.Models

	cfg     DenialsConfig
	cl      *cluster.Cluster
	kept    atomic.Pointer[denials.Log]
	keys    atomic.Pointer[Keys]
	start   sync.Once
	started chan struct{}  // closed when kept and keys are set
	lines   *deniallog.Log // nil without a Writer
	toWatch chan rules.Key
	logged  atomic.Int64 // when a denial was last logged, in Unix time
}

// NewDenials returns an empty record, and registers its goroutines.
func NewDenials(cfg DenialsConfig) *Denials {
	r := &Denials{cfg: cfg, cl: cfg.Cluster, started: make(chan struct{}), toWatch: make(chan rules.Key, 1)}
	r.Requests.current.Store(new(labelCounters))
	if cfg.Keep > 0 {
		r.StartKeeping(cfg.Keep)
	}
	r.cl.Go(r.watchKeys)
	if cfg.Writer != nil {
		r.lines = deniallog.New()
		r.cl.Go(func(ctx context.Context) { r.lines.Run(ctx, cfg.Writer, r.cl.Log) })
	}
	return r
}

// StartKeeping keeps further denials for the given time. Only the first call has an effect.
func (r *Denials) StartKeeping(retention time.Duration) {
	r.start.Do(func() {
		log := denials.New(retention)
		r.keys.Store(&Keys{cl: r.cl, rules: r.cfg.Rules, names: &log.Names}) // first, because a Log implies Keys
		r.kept.Store(log)
		close(r.started)
	})
}

// Log returns the kept denials, or nil while they are only counted. It never becomes nil again.
func (r *Denials) Log() *denials.Log { return r.kept.Load() }

// Keys returns the ranking of keys, or nil while denials are only counted.
func (r *Denials) Keys() *Keys { return r.keys.Load() }

// Checked counts a check by its final result.
func (r *Denials) Checked(req *policy.Request, d *policy.Decision, err error) {
	if req.Costs != nil && d.Allowed && req.IsTake() && err == nil {
		if q, ok := r.cfg.Rules.Load().Policies.Quote(req); ok {
			r.Models.Add(q, req.Costs, 0)
		}
	}
	all := &r.Requests
	switch c := all.current.Load(); {
	case req.Simulated:
	case err != nil:
		r.Failed(req, err)
	case c.isPlain && d.Allowed && !declaresEnd(req): // the hot path
		all.total[stripeOfGoroutine()%len(all.total)].allowed.Add(1)
	case c.isNew(req, d):
		all.Add(req, d.Allowed)
	}
}

// Reserved is Checked for a reservation, which always starts a request.
func (r *Denials) Reserved(req *policy.Request, d *policy.Decision, err error) {
	if err != nil {
		r.Failed(req, err)
	} else {
		r.Requests.Add(req, d.Allowed)
	}
}

// WouldDeny counts and keeps the denial of a limit in shadow mode. The caller of the request gets no ID.
func (r *Denials) WouldDeny(k *rules.Key, req *policy.Request, d policy.Decision) {
	if req != nil && req.Simulated {
		return
	}
	if counter := k.Plan.DenialsOf(d.LimitName); counter != nil {
		counter.Shadow.Add(1)
	}
	if r.Log() != nil {
		r.keep(denials.Limit{Policy: d.Policy, Name: d.LimitName, Shadow: true}, k, req, &d)
	}
}

// Rejected keeps the denial of a request for its API key, which is stored under id. Every key gets
// its own denial ID, so that the ID does not reveal whether the key exists. owner may be nil. Log
// must not be nil.
func (r *Denials) Rejected(
	v policy.KeyVerdict, id bucket.ID, owner *policy.APIKey, req *policy.Request, d *policy.Decision,
) {
	set, sent := r.cfg.Rules.Load(), *req
	sent.Identify(owner) // the request's own user and tenant are only claims
	limit := denials.Limit{Key: id, Name: v.String()}
	at, sender := r.cl.Timer.Now(), set.SenderHash(&sent)
	var repeated bool
	if d.Denial, repeated = r.Log().Repeat(at, limit, sender, false); repeated && r.lines == nil {
		return
	}
	kept := denials.Denial{Limit: limit, Decision: *d, Time: time.Now(), At: at, Sender: sender}
	describeSender(&kept, set.SenderOf(nil, &sent))
	if owner != nil {
		kept.SetOwner(set.Policies.Definition().Attributes, owner)
	}
	if !repeated {
		d.Denial = r.Log().Deny(kept)
		r.log(&kept, d.Denial)
	}
	r.writeWithoutBucket(kept.Request.Key, limit.Name, &sent, d, 1) // all unregistered keys share one line
}

// Denied counts a denial for its limit, and gives it an ID. It ignores a decision that admits. k is nil
// if no bucket decided, req is nil if the request is unknown, and at is the instant of the decision or 0.
func (r *Denials) Denied(k *rules.Key, at bucket.Instant, req *policy.Request, d *policy.Decision) {
	if d.Allowed || req != nil && req.Simulated {
		return
	}
	if k != nil {
		if counter := k.Plan.DenialsOf(d.LimitName); counter != nil {
			counter.Add(k.Partition)
			if d.Never && d.Refusal != policy.OutOfCredits {
				counter.TooLarge.Add(1)
			}
		}
	}
	if r.Log() != nil && (k == nil || !r.repeat(k, at, req, d)) {
		r.Keep(k, req, d)
	}
	r.Write(k, req, d, 1)
}

// repeat is the lock-free path for a key that is denied again and again. It gives d the ID of the
// previous denial if they are alike, and reports whether it did.
func (r *Denials) repeat(k *rules.Key, at bucket.Instant, req *policy.Request, d *policy.Decision) bool {
	if req == nil || r.cl.Clock != nil || d.DecidedBy == policy.Breaker || d.DecidedBy == policy.Blocked {
		return false
	}
	if at == 0 {
		at = r.cl.Timer.Now()
	}
	last := r.Log().Busy(at, k.ID)
	if last == nil || last.Shadow || last.Name != d.LimitName || last.Decision.Degraded != d.Degraded {
		return false
	}
	if last.Sender != r.cfg.Rules.Load().SenderHash(req) {
		return false
	}
	d.Denial = last.Again()
	return true
}

// Keep stores a denial and gives it an ID, without counting it. Log must not be nil.
func (r *Denials) Keep(k *rules.Key, req *policy.Request, d *policy.Decision) {
	r.keep(denials.Limit{Policy: d.Policy, Name: d.LimitName}, k, req, d)
}

func (r *Denials) keep(limit denials.Limit, k *rules.Key, req *policy.Request, d *policy.Decision) {
	if req != nil && req.Simulated {
		return
	}
	if d.DecidedBy == policy.Blocked {
		r.keepBlocked(req, d)
		return
	}
	var p *policy.Policy // knows which attributes are secrets
	if k != nil {
		p, limit.Key = k.Plan.Policy, k.ID
	} else if d.Policy != "" {
		p, _ = r.cfg.Rules.Load().Policies.Policy(d.Policy)
	}
	if d.DecidedBy == policy.Breaker {
		limit.Name = "the breaker" // no limit has this name, so other denials do not share the ID
	}
	set := r.cfg.Rules.Load()
	var customer string
	if d.DecidedBy == policy.Suspended {
		customer = set.Policies.CustomerOf(req)
		limit.Key = r.cl.BucketID(policy.AppendCustomerID(nil, customer))
	}
	at, sender, repeated := r.cl.Timer.Now(), set.SenderHash(req), false
	if d.Denial, repeated = r.Log().Repeat(at, limit, sender, d.Degraded); repeated {
		return
	}
	now := time.Now()
	kept := denials.Denial{
		Limit: limit, Decision: *d, Time: now, At: at, Since: now, Sender: sender,
		Shared: p == nil || !slices.Contains(p.Key, "tenant"),
	}
	if p != nil && req != nil {
		kept.Request = consumerOf(p, req)
	}
	describeSender(&kept, set.SenderOf(p, req))
	if customer != "" {
		kept.Request.Key, kept.Request.Parts = customer, []string{customer}
		if set.Policies.CustomerAttribute() == "tenant" {
			kept.Request.Tenant = customer
		}
	}
	if k != nil {
		describeKey(&kept, k, req)
	}
	if d.DecidedBy == policy.Breaker {
		kept.Breaker = r.cfg.BreakerText(d.Policy)
	}
	d.Denial = r.Log().Deny(kept)
	if limit.Shadow {
		return
	}
	if k != nil {
		if counter := k.Plan.DenialsOf(d.LimitName); counter != nil {
			counter.Latest.Store(&rules.Denial{ID: d.Denial, Time: now})
		}
	}
	r.log(&kept, d.Denial)
}

// keepBlocked stores a denial by a block. Its key is the client's address, and no tenant can look it up.
func (r *Denials) keepBlocked(req *policy.Request, d *policy.Decision) {
	set := r.cfg.Rules.Load()
	b := set.FindBlock(req)
	var buf [64]byte
	limit := denials.Limit{
		Key: r.cl.BucketID(b.Client.AppendTo(append(buf[:0], "block "...))), Name: "a block",
	}
	at, sender, repeated := r.cl.Timer.Now(), set.SenderHash(req), false
	if d.Denial, repeated = r.Log().Repeat(at, limit, sender, false); repeated {
		return
	}
	now := time.Now()
	kept := denials.Denial{Limit: limit, Decision: *d, Time: now, At: at, Since: now, Shared: true, Sender: sender}
	p, _ := set.Policies.Policy(req.Policy) // nil unless the request names one
	describeSender(&kept, set.SenderOf(p, req))
	switch {
	case b.Block == nil:
		kept.Block = "one that has just ended"
	case set.IsSecret(req, b):
		kept.Block = b.Block.String()
		kept.Hide(b.Text)
	default:
		kept.Block = b.Block.String()
		kept.Request.Key = blocks.Block{Network: b.Client}.Name()
	}
	d.Denial = r.Log().Deny(kept)
	r.log(&kept, d.Denial)
}

func describeSender(d *denials.Denial, who rules.Sender) {
	r := &d.Request
	r.User, r.Tenant, r.Tier = who.User, who.Tenant, who.Tier
	r.Address, r.Route = who.Address, who.Route
	for _, secret := range who.Hidden {
		d.Hide(secret)
	}
}

// describeKey adds the limit that denied, and the key without its secrets.
func describeKey(d *denials.Denial, k *rules.Key, req *policy.Request) {
	if i := k.Plan.LimitNamed(d.Decision.LimitName); i >= 0 {
		d.Rule = &k.Plan.Limits[i].Limit
		d.Cost = k.CostOf(i)
		d.Money = k.Plan.Scale(i) > 1
		d.Since, _ = spanOf(d.Rule, d.Time)
	}
	p, r := k.Plan.Policy, &d.Request
	d.Inline = k.Plan.Inline
	if req == nil || k.Plan.Name == rules.TokenRates {
		return
	}
	r.Key = p.KeyText(req)
	if p == nil {
		if key := p.Listed(req); key.Secret == nil {
			r.Parts = key.Parts
		} else if req.Parts != nil {
			hideKey(d, req.Parts)
		} else {
			d.Hide(req.Key)
		}
		return
	}
	r.Parts = []string{}
	isSecret := p.HasSecret()
	p.EachPart(req, func(name, value string) {
		isSecret = isSecret || policy.IsCredentialName(name) || req.IsCredential(value)
		d.Shared = d.Shared || name == "tenant" && value != r.Tenant
		r.Parts = append(r.Parts, value)
	})
	if isSecret {
		hideKey(d, r.Parts)
		r.Parts = nil
	}
}

// hideKey lets a denial be found by a key that has a secret, and by each of its parts.
func hideKey(d *denials.Denial, parts []string) {
	for _, part := range parts {
		d.Hide(part)
	}
	if len(parts) > 1 {
		d.Hide(strings.Join(parts, "|"))
	}
}

// log logs one denial a minute.
func (r *Denials) log(d *denials.Denial, id policy.DenialID) {
	now := d.Time.Unix()
	if last := r.logged.Load(); now-last < 60 || !r.logged.CompareAndSwap(last, now) {
		return
	}
	attrs := []any{"id", id.String(), "limit", policy.ShownLimitName(d.Policy, d.Decision.LimitName)}
	r.cl.Log.Info("requests are being denied; run drossel why ID to explain this one", attrs...)
}

// Forget removes the records that name a customer, both as given and as keys display it.
func (r *Denials) Forget(policyName string, parts []string) {
	if r.Log() == nil {
		return
	}
	p, _ := r.cfg.Rules.Load().Policies.Policy(policyName)
	for _, name := range []string{strings.Join(parts, "|"), p.KeyText(&policy.Request{Parts: parts})} {
		r.Log().Forget(name)
		r.Keys().forget(name)
	}
}
