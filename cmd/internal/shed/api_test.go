package shed

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// A gated is a node behind a Gate, as a listener has it.
type gated struct {
	API
	decide func(context.Context, []policy.Request) []policy.Result
}

func (g gated) call(ctx context.Context, call door.Call, reqs ...policy.Request) []policy.Result {
	var refusals door.Refusals
	entry, reqs := g.Enter(ctx, call, reqs, &refusals)
	defer entry.Leave(ctx)
	var results []policy.Result
	if len(reqs) > 0 {
		results = g.decide(ctx, reqs)
	}
	entry.Record(reqs, results)
	return refusals.Merge(results)
}

func (g gated) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	r := g.call(ctx, door.Check, req)[0]
	return r.Decision, r.Err
}

func (g gated) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	return g.call(ctx, door.Batch, reqs...)
}

// quickly denies the key "spent". Like a node, it does nothing for a caller that has left.
func quickly(ctx context.Context, reqs []policy.Request) (results []policy.Result) {
	for _, req := range reqs {
		results = append(results, policy.Result{Decision: policy.Decision{Allowed: req.Key != "spent"}, Err: ctx.Err()})
	}
	return results
}

const policies = `version: 1
policies:
  api: {key: [user], limits: {requests: 10/s}}
  login: {key: [user], limits: {requests: 5/h}, on_unreachable: deny}
  signup: {key: [user], limits: {requests: 5/h}, with: [login]}
  report: {key: [user], limits: {requests: 5/h}, cost: {after: true}}
  queued: {key: [user], limits: {requests: 10/s}, max_wait: 1s}
`

// newFullAPI returns an API that has denied the key "spent", and has no room for another check.
func newFullAPI(t *testing.T, text string) API {
	set, err := policy.Parse("limits.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	a := newAPI(set)
	a.Gate.limit.Store(1)
	gated{a, quickly}.CheckBatch(t.Context(), []policy.Request{{Policy: "api", Key: "spent"}})
	a.Gate.enter(1)
	return a
}

func TestWhatIsRefused(t *testing.T) {
	plain := policy.Request{Policy: "api", Key: "ann"}
	for name, c := range map[string]struct {
		req       policy.Request
		isGateway bool
		extra     string
		want      error
	}{
		"a check":                {req: plain, want: errBusy},
		"a gateway's check":      {req: plain, isGateway: true, want: errBusy},
		"a client's login":       {req: policy.Request{Policy: "login"}, want: errBusy},
		"a wait without a queue": {req: policy.Request{Policy: "api", MaxWait: time.Second}, want: errBusy},
		"an exhausted key":       {req: policy.Request{Policy: "api", Key: "spent"}},
		"a refund":               {req: policy.Request{Policy: "api", Refund: true}},
		"a completion":           {req: policy.Request{Phase: policy.Completion}},
		"a report of usage":      {req: policy.Request{Policy: "report"}},
		"a wait in a queue":      {req: policy.Request{Policy: "queued", MaxWait: time.Second}},
		"a gateway's login":      {req: policy.Request{Policy: "signup"}, isGateway: true},
		"a gateway's API key":    {req: plain, isGateway: true, extra: "api_keys: {required: true}"},
	} {
		a := newFullAPI(t, policies+c.extra)
		a.IsGateway = c.isGateway
		lim := gated{a, quickly}
		_, alone := lim.Check(t.Context(), c.req)
		batch := lim.CheckBatch(t.Context(), []policy.Request{plain, c.req})
		together := lim.call(t.Context(), door.Together, plain, c.req)
		for i, err := range []error{alone, batch[1].Err, together[0].Err, together[1].Err} {
			if !errors.Is(err, c.want) {
				t.Errorf("%s, result %d: %v, want %v", name, i, err, c.want)
			}
		}
	}
}

func TestOnlyNewReservationsAreRefused(t *testing.T) {
	g := gated{newFullAPI(t, policies), quickly}
	if err := g.call(t.Context(), door.Reserve, policy.Request{})[0].Err; !errors.Is(err, errBusy) {
		t.Errorf("Reserve: %v", err)
	}
	if err := g.call(t.Context(), door.Cancel, policy.Request{})[0].Err; err != nil {
		t.Errorf("Cancel: %v", err)
	}
}

func TestCallerLeavesWhileWaitingForCPU(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	a := newAPI(nil)
	a.Gate.yield = cancel
	a.Gate.starved.Store(true)
	if _, err := (gated{a, quickly}).Check(ctx, policy.Request{}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the check to be dropped", err)
	}
}
