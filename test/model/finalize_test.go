package model

import (
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node"
)

// finalize finalizes the upgrade of a sequence that begins unfinalized.
type finalize struct{}

func (finalize) run(r *runner) {
	if r.isUnfinalized() && r.active() {
		if r.seq.Config.APIKeys != nil { // a later settlement takes minutes to reach the key's new bucket
			r.unnamed = sortedKeys(r.reservations)
			r.settleUnnamed()
		}
		_, err := r.product.via(0).limiter.(*node.Node).FinalizeUpgrade(r.ctx)
		r.fail(err)
		r.product.finalized, r.unnamed = true, sortedKeys(r.reservations)
	}
}

func (r *runner) isUnfinalized() bool { return r.seq.Unfinalized && !r.product.finalized }

// prepareUpgrade finalizes before a step that follows the rules only in a finalized cluster. Before a
// change of limits it ends the reservations from until then, whose IDs do not name their limits.
func (r *runner) prepareUpgrade(s step) {
	isKnown := func(c call) bool { _, known := r.ids[c.ID]; return known }
	needed := false
	switch s := s.(type) {
	case look, batch, pass, refund, begin, settle, cancel, join, leave, keepingOpen:
	case check:
		needed = isKnown(call(s))
	case reserve:
		needed = isKnown(call(s))
	case edit:
		if r.isUnfinalized() {
			r.unnamed = sortedKeys(r.reservations)
		}
		r.settleUnnamed()
	case override, temporaryOverride, endTemporary: // nor do those IDs locate the override of a slot
		if (finalize{}).run(r); slices.ContainsFunc(r.unnamed, r.hasSlot) {
			r.settleUnnamed()
		}
	default:
		needed = true
	}
	if needed {
		finalize{}.run(r)
	}
}

func (r *runner) hasSlot(label int) bool {
	res := r.reservations[label]
	return res != nil && slices.ContainsFunc(res.held, func(h *holding) bool { return h.limit.InFlight > 0 })
}

func (r *runner) settleUnnamed() {
	for _, label := range r.unnamed {
		r.step(settle{Of: label, Tokens: 1})
		delete(r.reservations, label)
	}
}

// The usage is still under "Bearer KEY" at the reset, but the refund goes to the bare key.
func TestResetAfterFinalizingCreatesNoQuota(t *testing.T) {
	config := with(userPolicy(tokenQuota("a", 8)), func(p *Policy) { p.Key = "api_key" })
	config.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}}
	seq := on(onNode, config, check{Label: 1, User: "ann", Tokens: 5}, finalize{}, reset{User: "ann"}, tokens(5), refund{Of: 1})
	seq.Unfinalized = true
	replay(t, seq)
}

func TestRepeatAcrossFinalizing(t *testing.T) {
	config := with(userPolicy(tokenQuota("a", 8)), func(p *Policy) { p.Key = "api_key" })
	config.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}}
	restarted := on(onNode, config, checkWithID, finalize{}, restart{}, checkWithID)
	queued := on(onCluster, userPolicy(tokenQuota("a", 8)), checkWithID, finalize{}, checkWithID)
	queued.Queues = true
	for _, seq := range []sequence{restarted, queued} {
		seq.Unfinalized = true
		replay(t, seq)
	}
}

func TestRestoredLimitGetsFormerUsage(t *testing.T) {
	config := with(userPolicy(tokenQuota("a", 8)), func(p *Policy) { p.Key = "api_key" })
	config.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}}
	seq := on(onNode, config, pass{time.Minute}, tokens(5), finalize{}, renameLimit{Name: "a", To: "b"}, tokens(1),
		rollback{}, pass{time.Minute}, tokens(4), restart{}) // with a restart, timers run for the whole minute
	seq.Unfinalized = true
	replay(t, seq)
}

func TestRepeatAcrossFinalizingDescribesLimitOfTier(t *testing.T) {
	config := with(userPolicy(requestQuota("b", 8)), func(p *Policy) {
		p.Key, p.Tiers = "api_key", map[string]Layer{"free": {Limits: []Limit{tokenQuota("a", 100)}, Replace: true}}
	})
	config.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann", Tier: "free"}}
	for _, target := range []target{onNode, onMemory, onRedis} {
		seq := on(target, config, checkWithID, finalize{}, checkWithID)
		seq.Unfinalized = true
		t.Run(string(target), func(t *testing.T) { replay(t, seq) })
	}
}

// keepingOpen runs a step without first settling the reservations from before finalizing.
type keepingOpen struct{ Step step }

func (s keepingOpen) run(r *runner) {
	open := r.reservations
	r.reservations = nil
	r.step(s.Step)
	r.reservations = open
}

// The original is booked under "Bearer KEY", and has other policies than its repetition.
func TestRepeatAcrossFinalizingKeepsPolicies(t *testing.T) {
	reserveWithID := reserve{Label: 1, User: "ann", Tokens: 5, ID: "id"}
	change, finalized, end := keepingOpen{toggleWith{}}, keepingOpen{finalize{}}, settle{Of: 1, Tokens: 3}
	for _, first := range []string{"api_key", "org"} {
		config := withOrg(userPolicy(tokenQuota("a", 8)), tokenQuota("a", 100))
		config.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}}
		for i := range config.Policies {
			config.Policies[i].Key, config.Policies[i].Billed = "api_key", true
		}
		config.Policies[0].Key = first
		for name, steps := range map[string][]step{
			"check gains a policy":       {change, checkWithID, change, checkWithID},
			"check loses a policy":       {checkWithID, change, checkWithID},
			"reservation gains a policy": {change, reserveWithID, change, finalized, reserveWithID, end, pass{5 * time.Minute}},
			"reservation loses a policy": {reserveWithID, change, finalized, reserveWithID, end, pass{5 * time.Minute}},
		} {
			for _, target := range []target{onNode, onCluster, onMemory, onRedis} {
				seq := on(target, config, steps...)
				seq.Unfinalized = true
				t.Run(first+"/"+name+"/"+string(target), func(t *testing.T) { replay(t, seq) })
			}
		}
	}
}

// For some time after finalizing, a reservation also takes a slot under "Bearer KEY".
func TestRepeatAfterFinalizingKeepsSlots(t *testing.T) {
	config := withOrg(userPolicy(Limit{Name: "slots", InFlight: 3}), Limit{Name: "slots", InFlight: 1})
	config.APIKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}}
	config.Policies[0].Key, config.Policies[1].Key = "api_key", "api_key"
	first, other := reserve{Label: 1, User: "ann", ID: "id"}, reserve{Label: 2, Policy: 1, User: "ann"}
	for name, steps := range map[string][]step{
		"gains a policy": {finalize{}, toggleWith{}, first, toggleWith{}, first, other},
		"loses a policy": {finalize{}, first, toggleWith{}, first, settle{Of: 1}, other},
	} {
		seq := on(onNode, config, steps...)
		seq.Unfinalized = true
		t.Run(name, func(t *testing.T) { replay(t, seq) })
	}
}
