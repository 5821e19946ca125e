package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/audit"
	"github.com/drossel-dev/drossel/node/internal/settings/breakers"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// defaultOffFor is how long limits stay off if the operator names no end.
const defaultOffFor = time.Hour

var errOffUnfinalized = fmt.Errorf("%w: limits can be turned off only after drossel upgrade finalize. "+
	"Until then: run drossel policy get > off.yaml, add shadow: true to each policy in that file that has no credits, "+
	"and run drossel policy apply off.yaml. To turn them on, repeat these steps and remove shadow. "+
	"That does not reach limits in code, and quotas do not count what they admit meanwhile", policy.ErrInvalid)

// EnforcementStatus converts to node.EnforcementStatus, which documents the fields.
type EnforcementStatus struct {
	Off       []overview.LimitsOff
	Kept      bool
	Lack      map[string]string
	Unchanged bool
}

// Enforcement turns limits off and on.
type Enforcement struct {
	cl     *cluster.Cluster
	log    *audit.Log
	rules  *rules.Active
	syncer *breakers.Syncer
}

type offQuery struct {
	Name string `json:"name,omitempty"` // of an inline limit
}

type offReport struct {
	WouldDeny map[string]uint64 `json:"would_deny,omitempty"` // by the name that is off
	HasName   bool              `json:"has_name,omitempty"`
}

// askOff has a short timeout, so that a member that hangs does not delay the overview.
var askOff = cluster.Call[offQuery, offReport]{Method: cluster.AskLimitsOff, Timeout: 500 * time.Millisecond}

func newEnforcement(cl *cluster.Cluster, cfg Config) *Enforcement {
	askOff.Handle(&cl.Mux, func(_ protocol.Hello, q offQuery) (offReport, error) {
		return offReport{WouldDeny: cfg.Rules.WouldDeny(), HasName: cfg.Rules.Counters.Inline.MayHave(q.Name)}, nil
	})
	return &Enforcement{cl: cl, log: cfg.Audit, rules: cfg.Rules, syncer: cfg.Breakers}
}

// List returns the limits that are off, with the counts of the nodes that answer. It sends nothing if all are on.
func (e *Enforcement) List(ctx context.Context) (all []overview.LimitsOff) {
	off := e.syncer.Off()
	if len(off) == 0 {
		return nil
	}
	reports, _ := askOff.Gather(ctx, e.cl, offQuery{})
	for _, b := range off {
		o := overview.LimitsOff{Name: b.Policy, Since: b.Time, By: b.By, Reason: b.Reason, ExpiresAt: b.ExpiresAt}
		for _, r := range reports {
			o.WouldDeny += r.WouldDeny[b.Policy]
		}
		all = append(all, o)
	}
	return all
}

// TurnOff turns the limits of a name off on all members, or all limits if it is empty.
func (e *Enforcement) TurnOff(
	ctx context.Context, name string, until time.Time, reason string,
) (s EnforcementStatus, err error) {
	who, err := e.prepare(ctx, name, reason)
	if err != nil {
		return s, err
	}
	if !e.cl.Finalized(cluster.Version8) { // the last release would list the record as an open breaker
		return s, errOffUnfinalized
	}
	now := e.cl.TimeOfDay()
	if until.IsZero() {
		until = now.Add(defaultOffFor).Truncate(time.Millisecond)
	}
	if err := checkExpiry(until, now); err != nil {
		return s, err
	}
	before := "on"
	off := e.syncer.Off()
	if i := slices.IndexFunc(off, func(b breakers.Breaker) bool { return b.Policy == name }); i >= 0 {
		before = "off" + untilText(off[i].ExpiresAt)
	} else if name, err = e.resolve(ctx, name); err != nil {
		return s, err
	}
	if e.syncer.Len() >= maxBreakers && name != "" && before == "on" {
		return s, fmt.Errorf("%w: the cluster remembers %d breakers and names, which is the maximum: "+
			"turn all limits off instead", policy.ErrInvalid, maxBreakers)
	}
	r := audit.Record{Action: audit.LimitsOff, Name: name, Before: before, After: "off" + untilText(until)}
	lack := e.change(ctx, who, breakers.Breaker{Open: true, ExpiresAt: until.UTC()}, r)
	return e.status(ctx, lack), nil
}

// TurnOn undoes TurnOff for a name. If that is empty, it undoes every TurnOff.
func (e *Enforcement) TurnOn(ctx context.Context, name, reason string) (s EnforcementStatus, err error) {
	who, err := e.prepare(ctx, name, reason)
	if err != nil {
		return s, err
	}
	lack := e.syncer.Compare(ctx, e.cl.Others()) // this node may have missed what is off
	off := e.List(ctx)
	areAllOff := len(off) > 0 && off[0].Name == ""
	if name != "" {
		names := e.namesOf(name)
		off = slices.DeleteFunc(off, func(o overview.LimitsOff) bool { return !slices.Contains(names, o.Name) })
	}
	if len(off) == 0 && name != "" {
		if _, err := e.resolve(ctx, name); err != nil {
			return s, err
		}
		if areAllOff {
			return s, fmt.Errorf("%w: all limits are off, and %q was not turned off by its name: "+
				"turn all on with drossel limits on, and then turn others off by their names", policy.ErrInvalid, name)
		}
	}
	for _, o := range off {
		before := fmt.Sprintf("off%s; would have denied %d", untilText(o.ExpiresAt), o.WouldDeny)
		r := audit.Record{Action: audit.LimitsOn, Name: o.Name, Before: before, After: "on"}
		lack = e.change(ctx, who, breakers.Breaker{}, r)
	}
	s = e.status(ctx, lack)
	s.Unchanged = len(off) == 0
	return s, nil
}

// prepare validates the texts of a change, and returns its author.
func (e *Enforcement) prepare(ctx context.Context, name, reason string) (access.Who, error) {
	who := access.WhoOf(ctx)
	who.Reason = cmp.Or(reason, who.Reason)
	return who, cmp.Or(e.cl.Accepts(ctx),
		checkLine("name", name), checkLine("reason", who.Reason), checkLine("name of the caller", authorOf(who)))
}

// namesOf returns the names under which the limits of a name may be off. A policy may have been renamed since.
func (e *Enforcement) namesOf(name string) []string {
	if r, err := e.rules.Load().Rule(name); err == nil {
		return []string{name, r.Policy.Name, r.Policy.StoredName()}
	}
	return []string{name}
}

// resolve returns the current name of a policy or an inline limit, or an error if turning it off would do nothing.
func (e *Enforcement) resolve(ctx context.Context, name string) (string, error) {
	r, err := e.rules.Load().Rule(name)
	switch {
	case name == "":
		return "", nil
	case name == rules.TokenRates:
		return "", fmt.Errorf("%w: the limits of access tokens cannot be turned off: "+
			"create a token with a higher rate, or none", policy.ErrInvalid)
	case err != nil:
		err = fmt.Errorf("%w (no node has seen a limit in code of that name since it started, either: "+
			"drossel doctor lists the names in use)", err)
	case r.LimitsInvalidKeys():
		err = fmt.Errorf("%w: policy %s is the limit on invalid API keys, which cannot be turned off: "+
			"raise it in the policies", policy.ErrInvalid, r.Policy.Name)
	case hasOnlyCredits(r.Policy):
		err = fmt.Errorf("%w: policy %s has only credits, which cannot be turned off: "+
			"add some with drossel credit add", policy.ErrInvalid, r.Policy.Name)
	default:
		return r.Policy.Name, nil
	}
	reports, _ := askOff.Gather(ctx, e.cl, offQuery{Name: name})
	for _, report := range reports {
		if report.HasName {
			return name, nil
		}
	}
	return "", err
}

func hasOnlyCredits(p *policy.Policy) (hasCredits bool) {
	for _, v := range p.Variants() {
		for i := range v.Limits {
			if !v.Limits[i].Credits {
				return false
			}
			hasCredits = true
		}
	}
	return hasCredits
}

// change applies b to the limits that r names, on all members, and records it. It returns the errors of the
// members that miss it.
func (e *Enforcement) change(ctx context.Context, who access.Who, b breakers.Breaker, r audit.Record) map[string]error {
	b.Policy, b.By, b.Reason = breakers.OffName(r.Name), authorOf(who), who.Reason
	lack := e.syncer.Change(context.WithoutCancel(ctx), b, e.cl.Others())
	r.Name = cmp.Or(r.Name, breakers.AllLimits)
	r.Outcome, r.Detail = outcomeOf(slices.Sorted(maps.Keys(lack)))
	e.log.Add(who, r)
	return lack
}

func (e *Enforcement) status(ctx context.Context, lack map[string]error) EnforcementStatus {
	s := EnforcementStatus{Kept: e.syncer.Persist(), Lack: errorTexts(lack)}
	s.Off = append([]overview.LimitsOff{}, e.List(ctx)...)
	return s
}
