package model

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/meter/webhook"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
)

// With sequence.Notify, every quota has these thresholds.
var percents = []int64{20, 50, 100}

// withThresholds adds them to each quota of a policy file or an override.
func (s sequence) withThresholds(text string) string {
	if !s.Notify {
		return text
	}
	return strings.ReplaceAll(text, `"quota":`, `"notify":["20%","50%","100%"],"quota":`)
}

// notifications compares the events of the product with the model. The product looks at a key a little after
// its request, so there are events that it must send, and more that it may send.
type notifications struct {
	receiver  receiver.Webhook
	may, must map[Notification]bool
	requested map[limitID]Limit // by the latest check or reservation of a strict limit
	anyDenial bool
	anyChange bool // of limits, after which a settlement may not know of a quota
}

// openWebhook returns the sender of a process, or nil if it has none.
func (p *product) openWebhook(pr *process) (*webhook.Sender, error) {
	if !p.seq.Notify || p.seq.Target == onSingle {
		return nil, nil
	}
	cfg := p.notifications.receiver.Config(p.path(pr.name + "-webhook"))
	cfg.Logger = discard
	return webhook.Open(cfg)
}

// noteRequested records the limits of a request. Redis does not store them, so a node compares the usage with
// those of its latest request, even after a look or a settlement with another tier.
func (r *runner) noteRequested(a Answer) {
	n := &r.product.notifications
	if r.product.strict == nil {
		return
	}
	if n.requested == nil {
		n.requested = map[limitID]Limit{}
	}
	for _, d := range a.Limits {
		n.requested[d.id] = d.limit
	}
}

// allowNotifications notes the events that the usage justifies now.
func (r *runner) allowNotifications() {
	n := &r.product.notifications
	if !r.seq.Notify {
		return
	}
	if n.anyDenial = n.anyDenial || r.denied; n.may == nil {
		n.may, n.must = map[Notification]bool{}, map[Notification]bool{}
	}
	allow := func(id limitID, l Limit, used int64) {
		for _, e := range r.model.reached(id, l, percents, used, n.anyDenial) {
			n.may[e] = true
		}
	}
	for id, counters := range r.model.usage {
		_, most := r.model.finalUsage(id, r.product.clock.time())
		allow(id, counters[0].limit, most)
		requested, ok := n.requested[id]
		for i, c := range counters {
			if i > 0 {
				most = ceil(c.most)
			}
			if ok && c.limit.sameWindow(requested) {
				allow(id, requested, most)
			}
		}
	}
}

// notifyWithin is how long an event takes at most, also if leases have to be returned first.
const notifyWithin = 2500 * time.Millisecond

// awaitNotifications lets time pass after a step, and requires the events of the keys that it has asked for.
func (r *runner) awaitNotifications(s step) {
	n := &r.product.notifications
	if r.allowNotifications(); !r.seq.Notify || r.seq.Target == onSingle || !r.active() {
		return
	}
	var parts []Request
	ask := func(c call) {
		req, _ := r.model.identify(r.request(c))
		parts = r.model.config.split(req)
	}
	mayDeny := false
	switch s := s.(type) {
	case check:
		ask(call(s))
		mayDeny = r.denied
	case settle:
		if res := r.reservations[s.Of]; res != nil && res.closed && !n.anyChange && r.model.now.Before(res.ends) {
			parts = res.parts
		}
	case edit, override:
		n.anyChange = true
	}
	demands := r.model.demands(parts, false)
	due := func() (all []Notification) {
		for _, d := range demands {
			if requested, ok := n.requested[d.id]; ok && requested != d.limit {
				continue
			}
			least, _ := r.model.finalUsage(d.id, r.model.now)
			denied := mayDeny && len(demands) == 1 && least+d.cost > d.limit.capacity() && d.cost <= d.limit.capacity()
			all = append(all, r.model.reached(d.id, r.model.usage[d.id][0].limit, percents, least, denied)...)
		}
		return all
	}
	before := due()
	pass{notifyWithin}.run(r)
	for _, e := range due() {
		n.must[e] = n.must[e] || slices.Contains(before, e)
	}
	r.allowNotifications()
	r.compareNotifications()
}

// countAcrossResets counts the notifications that differ only in their reset, which events do not name.
func countAcrossResets(set map[Notification]bool) map[Notification]int {
	counts := map[Notification]int{}
	for e, included := range set {
		if included {
			e.Reset = time.Time{}
			counts[e]++
		}
	}
	return counts
}

func (r *runner) compareNotifications() {
	n, got := &r.product.notifications, map[Notification]int{}
	may := countAcrossResets(n.may)
	for _, event := range n.receiver.Events() {
		d := event.Data
		quota, _ := strconv.ParseInt(d.Quota, 10, 64)
		e := Notification{d.Policy, d.Limit, d.Key, int64(d.Threshold), "month", d.PeriodEnd, quota, time.Time{}}
		if d.APIKeyHash != "" {
			e.Key = apiKeyOf(d.Attributes["user"])
		}
		if d.PeriodEnd.Sub(d.PeriodStart) == 24*time.Hour {
			e.Period = "day"
		}
		if got[e] >= may[e] {
			r.fail(fmt.Errorf("the notification %+v is repeated (%v) or early", d, got[e]))
		}
		got[e]++
	}
	for e, must := range countAcrossResets(n.must) {
		r.compared++
		if got[e] < must {
			r.fail(fmt.Errorf("the notification %+v is missing", e))
		}
	}
}

func TestThresholdsAcrossMoves(t *testing.T) {
	machine.Heavy(t)
	replay(t, sequence{Target: onCluster, Notify: true, Config: userPolicy(tokenQuota("a", 100)), Steps: []step{
		pass{time.Minute}, tokens(50), join{}, leave{Node: 0}, tokens(1), restart{Node: 0}, restart{Node: 1}, tokens(49),
	}})
}

func TestThresholdsAfterRestartAndExport(t *testing.T) {
	replay(t, sequence{Target: onNode, Notify: true, Config: userPolicy(tokenQuota("a", 100)), Steps: []step{
		pass{time.Minute}, tokens(50), restart{}, tokens(1), restart{Export: true}, tokens(49),
	}})
}

func TestSettlementAfterRequestWithOtherTier(t *testing.T) {
	for _, target := range []target{onNode, onMemory} {
		config := withProTier(userPolicy(tokenQuota("a", 100)), "50/month")
		replay(t, sequence{Target: target, Notify: true, Config: config, Steps: []step{
			reserveTen, reserve{Label: 2, User: "ann", Tier: "pro", Tokens: 150}, settle{Of: 1, Tokens: 40},
		}})
	}
}

// The open reservation keeps the key on the watch list.
func TestStrictThresholdsFollowTheBillingDay(t *testing.T) {
	replay(t, sequence{Target: onMemory, Notify: true, Config: userPolicy(tokenQuota("a", 100)), Steps: []step{
		reserve{Label: 1, User: "ann", Tokens: 20, Begin: true}, check{User: "ann", BillingDay: 17, Tokens: 60},
	}})
}

func TestMissingNotificationIsNoticed(t *testing.T) {
	seq := sequence{Target: onNode, Notify: true, Config: userPolicy(tokenQuota("a", 100)), Steps: []step{deaf{}, tokens(50)}}
	if o := (&harness{t: t}).run(seq); o.err == nil || !strings.Contains(o.err.Error(), "is missing") {
		t.Errorf("got %v, want a missing notification", o.err)
	}
}

// deaf closes the webhook, as a defect that loses events would.
type deaf struct{}

func (deaf) run(r *runner) { r.fail(r.product.via(0).webhook.Close(r.ctx)) }

// The owner's own lease must be returned when the load stops, or its tokens would reach the threshold.
func TestUnusedLeaseReachesNoThreshold(t *testing.T) {
	replay(t, sequence{Target: onCluster, Leased: true, Notify: true, Config: userPolicy(tokenQuota("a", 301)), Steps: []step{
		load{"ann", 60, time.Millisecond},
	}})
}

// replayNotifying compares the notifications of a sequence at an owner and in both strict stores.
func replayNotifying(t *testing.T, c Config, steps ...step) {
	t.Helper()
	for _, target := range []target{onNode, onMemory, onRedis} {
		t.Run(string(target), func(t *testing.T) {
			replay(t, sequence{Target: target, Notify: true, Config: c, Steps: steps})
		})
	}
}

func TestRepeatedCheckStaysFinalUsage(t *testing.T) {
	replayNotifying(t, withProTier(userPolicy(tokenQuota("a", 21)), "101/month"),
		check{User: "ann", Tier: "pro", Tokens: 5, ID: "id"}, checkWithID)
}

// The key forgets the reset of its sliding window after about a minute, long before the month ends.
func TestResetOfShorterWindowRepeatsNoThreshold(t *testing.T) {
	replayNotifying(t, userPolicy(slidingTokens("52/min")),
		pass{time.Minute}, tokens(1), setLimit{Limit: tokenQuota("a", 100)}, reset{User: "ann"},
		tokens(20), pass{2 * time.Minute}, tokens(1), reset{User: "ann"}, tokens(20))
}

// The open reservation keeps the key on the watch list while its quota is lowered.
func TestLoweredQuotaNotifiesWithTheNextRequest(t *testing.T) {
	config, lower := userPolicy(tokenQuota("a", 50)), setLimit{Limit: tokenQuota("a", 7)}
	t.Run("check", func(t *testing.T) {
		replayNotifying(t, config, tokens(3), reserveTen, lower, tokens(1))
	})
	t.Run("settlement", func(t *testing.T) {
		replayNotifying(t, config,
			reserveTen, reserve{Label: 2, User: "ann", Tokens: 3}, settle{Of: 2, Tokens: 3}, lower, tokens(1))
	})
}

// The open reservation keeps the key on the watch list, and the later requests are far from the new thresholds.
func TestUpgradeEndsTheThresholdsOfTheFormerTier(t *testing.T) {
	config := withProTier(userPolicy(tokenQuota("a", 10)), "300/month")
	t.Run("check", func(t *testing.T) {
		replayNotifying(t, config, reserveTen, check{User: "ann", Tier: "pro", Tokens: 13})
	})
	t.Run("settlement", func(t *testing.T) {
		replayNotifying(t, config,
			reserveTen, reserve{Label: 2, User: "ann", Tier: "pro", Tokens: 8}, settle{Of: 2, Tokens: 13})
	})
}
