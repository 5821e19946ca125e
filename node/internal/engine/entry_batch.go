package engine

import (
	"context"
	"runtime"
	"sync"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/engine/identity"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// forwarded is a check of a batch that start could not decide locally.
type forwarded struct {
	key
	req    *policy.Request
	result *policy.Result
}

// forwardedPool halves what a batch allocates.
var forwardedPool = sync.Pool{New: func() any { return new([]forwarded) }}

// CheckBatch implements node.Node.CheckBatch. It starts all checks of one key before it finishes any,
// so that those for the same owner share frames. The other requests get a goroutine each.
func (e *Engine) CheckBatch(ctx context.Context, reqs []policy.Request) []policy.Result {
	results := make([]policy.Result, len(reqs))
	if err := e.cl.Accepts(ctx); err != nil {
		for i := range results {
			results[i].Err = err
		}
		return results
	}
	buf := forwardedPool.Get().(*[]forwarded)
	pending := *buf
	var wg sync.WaitGroup
	var metered []int
	var delegated []int // the requests that Check decides, and counts itself
	set, now := e.Rules.Load(), e.cl.Now()
	until, _ := e.cl.Until(ctx)
	for i := range reqs {
		r := &results[i]
		pl, req, err := e.batchPlan(ctx, set, &reqs[i], &r.Decision)
		if pl != nil && pl.Off().Switch != nil { // it may have to be asked again
			pl.Done()
			pl = nil
		}
		switch {
		case err != nil:
			r.Err = err
			continue
		// The request needs more than start and finish: see batchPlan. Redis is asked
		// synchronously.
		case pl == nil && !isDecided(&r.Decision), pl != nil && pl.IsStrict():
			delegated = append(delegated, i)
			wg.Go(func() {
				growStack()
				req := reqs[i]
				r.Err = e.Check(ctx, &req, &r.Decision)
			})
			continue
		case reqs[i].Limit == nil: // an inline limit is never metered
			e.Coverage.Check(&reqs[i])
			if set.Meters {
				metered = append(metered, i)
			}
		}
		if pl == nil { // batchPlan has decided it
			continue
		}
		var k key
		k.until = until
		if r.Err = e.locate(ctx, &k, pl, req); r.Err == nil {
			r.Err = e.consultCaches(&k, req, &r.Decision)
		}
		if r.Err == nil {
			e.start(ctx, &k, now, &r.Decision)
			if !k.done() {
				pending = append(pending, forwarded{k, req, r})
				continue
			}
			e.unspent.Revise(ctx, &k.Key, false, &r.Decision)
			e.record(&k, req, &r.Decision, nil)
		}
		pl.Done()
	}
	for i := range pending {
		e.finishForwarded(ctx, &pending[i])
	}
	clear(pending)
	*buf = pending[:0]
	forwardedPool.Put(buf)
	for _, i := range metered {
		switch r := &results[i]; {
		case r.Err != nil: // a failed check has no usage
		case set.MetersExactly: // concurrently, so that they share a write to disk
			wg.Go(func() { r.Err = e.bill(ctx, set, nil, nil, &reqs[i], &r.Decision) })
		default:
			r.Err = e.bill(ctx, set, nil, nil, &reqs[i], &r.Decision)
		}
	}
	wg.Wait()
	confirmRefunds(reqs, results)
	for i := range reqs {
		if len(delegated) > 0 && delegated[0] == i {
			delegated = delegated[1:]
		} else {
			e.Denials.Checked(&reqs[i], &results[i].Decision, results[i].Err)
		}
	}
	return results
}

// batchPlan returns the only plan of a request, and the request as that plan sees it. The plan is nil
// if the request is decided already, or needs all of Check because it has several keys, a queue, a
// request ID, a blocked address, limits to list, or an API key or a customer that another node may have
// to look up.
func (e *Engine) batchPlan(
	ctx context.Context, set *rules.Set, req *policy.Request, d *policy.Decision,
) (*rules.Plan, *policy.Request, error) {
	if req.ID != "" || wantsLimits(req) || identity.MayLookUp(set, req) {
		return nil, nil, nil
	}
	if req.Limit != nil && set.Replacement(req.Policy) != nil {
		req = new(*req) // resolve modifies it
	} else if hasWindows(req) {
		return nil, nil, nil
	}
	t, err := e.resolve(set, req, d)
	switch {
	case err != nil || t.breakerOpen || t.inline != nil:
		return t.inline, req, err
	case t.named != nil && t.named.Only != nil && !set.Exempts(req):
		return t.named.Only.For(req), req, nil
	}
	room := spareLegs.Get().(*legRoom)
	ls, err := e.match(ctx, set, t.named, nil, req, false, d, room[:0])
	defer room.release(len(ls)) // no leg is asked
	if err != nil || !ls.isSimple() {
		return nil, nil, err
	}
	return ls[0].Plan, new(ls[0].req), nil
}

// growStack gives a new goroutine the stack that a check of several keys needs. Otherwise the runtime
// doubles it several times on the way down, and copies all frames each time, which costs more than the check.
//
//go:noinline
func growStack() {
	var frame [10 << 10]byte
	runtime.KeepAlive(&frame)
}

// finishForwarded waits for the answer to a check of a batch, and records it.
func (e *Engine) finishForwarded(ctx context.Context, f *forwarded) {
	k, r := &f.key, f.result
	if k.call != nil {
		r.Err = e.receive(ctx, k, f.req, &r.Decision)
	}
	if k.state == keyStale { // waiting for other owners may have used up the batch's time
		k.until = 0
	}
	if r.Err == nil {
		r.Err = e.finish(ctx, k, f.req, &r.Decision)
	}
	e.unspent.Revise(ctx, &k.Key, false, &r.Decision)
	e.record(k, f.req, &r.Decision, r.Err)
	k.releasePlan()
}
