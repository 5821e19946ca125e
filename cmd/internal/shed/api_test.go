package shed

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// A quickNode denies the key "spent". Like a node, it does nothing for a caller that has left.
type quickNode struct{ door.Reservations }

func (quickNode) Check(ctx context.Context, req policy.Request) (policy.Decision, error) {
	return policy.Decision{Allowed: req.Key != "spent"}, ctx.Err()
}

func (n quickNode) CheckBatch(ctx context.Context, reqs []policy.Request) (results []policy.Result) {
	for _, req := range reqs {
		d, err := n.Check(ctx, req)
		results = append(results, policy.Result{Decision: d, Err: err})
	}
	return results
}

func (n quickNode) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	return n.CheckBatch(ctx, reqs)
}

func (quickNode) Cancel(context.Context, string) error { return nil }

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
	a.Limiter(quickNode{}).CheckBatch(t.Context(), []policy.Request{{Policy: "api", Key: "spent"}})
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
		lim := a.Limiter(quickNode{})
		_, alone := lim.Check(t.Context(), c.req)
		batch := lim.CheckBatch(t.Context(), []policy.Request{plain, c.req})
		together := lim.CheckTogether(t.Context(), []policy.Request{plain, c.req})
		for i, err := range []error{alone, batch[1].Err, together[0].Err, together[1].Err} {
			if !errors.Is(err, c.want) {
				t.Errorf("%s, result %d: %v, want %v", name, i, err, c.want)
			}
		}
	}
}

func TestOnlyNewReservationsAreRefused(t *testing.T) {
	r := newFullAPI(t, policies).Reservations(quickNode{})
	if _, err := r.Reserve(t.Context(), policy.ReserveRequest{}); !errors.Is(err, errBusy) {
		t.Errorf("Reserve: %v", err)
	}
	if err := r.Cancel(t.Context(), "r"); err != nil {
		t.Errorf("Cancel: %v", err)
	}
}

func TestCallerLeavesWhileWaitingForCPU(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	a := newAPI(nil)
	a.Gate.yield = cancel
	a.Gate.starved.Store(true)
	if _, err := a.Limiter(quickNode{}).Check(ctx, policy.Request{}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the check to be dropped", err)
	}
}

func TestCheckAllocatesNothing(t *testing.T) {
	lim := newAPI(nil).Limiter(quickNode{})
	if n := testing.AllocsPerRun(100, func() { lim.Check(t.Context(), policy.Request{Key: "ann"}) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
