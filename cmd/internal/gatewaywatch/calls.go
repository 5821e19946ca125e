package gatewaywatch

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/door"
)

// A Tally counts calls and their errors. It is safe for concurrent use.
type Tally struct {
	calls, failed atomic.Uint64
	last          atomic.Value // a string
}

// Add counts a call. err is nil if it succeeded.
func (t *Tally) Add(err error) {
	t.calls.Add(1)
	if err != nil {
		t.Fail(err)
	}
}

// Fail counts a failure, for a tally that does not count calls.
func (t *Tally) Fail(err error) {
	t.last.Store(err.Error())
	t.failed.Add(1)
}

// Count returns the totals.
func (t *Tally) Count(kind, name string) overview.ErrorCount {
	failed := t.failed.Load()
	last, _ := t.last.Load().(string)
	return overview.ErrorCount{Kind: kind, Name: name, Calls: t.calls.Load(), Failed: failed, LastError: last}
}

// listener is the kind of the tallies of routes and methods.
const listener = "listener"

// Tally returns the tally that ErrorCounts reports under a kind and a name. Neither may come from a client.
func (w *Watcher) Tally(kind, name string) *Tally {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tallies == nil {
		w.tallies = make(map[[2]string]*Tally)
	}
	id := [2]string{kind, name}
	if w.tallies[id] == nil {
		w.tallies[id] = new(Tally)
	}
	return w.tallies[id]
}

// ErrorCounts returns the totals of all tallies, sorted.
func (w *Watcher) ErrorCounts() (all []overview.ErrorCount) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range slices.SortedFunc(maps.Keys(w.tallies), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		all = append(all, w.tallies[id].Count(id[0], id[1]))
	}
	return all
}

// HTTP returns a function for web.Config.Observe, which counts the calls that services make for their
// requests. AuthObserver counts /v1/auth, whose status is meant for the gateway's client.
func (w *Watcher) HTTP() func(path string, err error) {
	tallies := make(map[string]*Tally)
	for _, name := range []string{"check", "check_batch", "wait", "pause", "reserve", "begin", "extend", "settle", "cancel"} {
		tallies["/v1/"+name] = w.Tally(listener, "/v1/"+name)
	}
	return func(path string, err error) {
		if tally := tallies[path]; tally != nil {
			tally.Add(err)
		}
	}
}

// GRPC counts the unary calls of the services that are registered through its result. Unlike an
// interceptor, that allocates nothing, and sees messages that cannot be decoded.
func (w *Watcher) GRPC(s grpc.ServiceRegistrar) grpc.ServiceRegistrar { return registrar{s, w} }

type registrar struct {
	next    grpc.ServiceRegistrar
	watcher *Watcher
}

func (r registrar) RegisterService(desc *grpc.ServiceDesc, service any) {
	counted := *desc
	counted.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		tally := r.watcher.Tally(listener, desc.ServiceName+"/"+m.MethodName)
		counted.Methods[i].Handler = func(
			service any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor,
		) (any, error) {
			out, err := m.Handler(service, ctx, decode, intercept)
			if status.Code(err) != codes.Unauthenticated { // Hook reports that
				tally.Add(err)
			}
			return out, err
		}
	}
	r.next.RegisterService(&counted, service)
}

// Redis wraps the counters and the access check of the Redis listener. A pipeline is one call.
func (w *Watcher) Redis(cells door.Cells, hook door.Authenticate) (door.Cells, door.Authenticate) {
	logins := w.Tally(listener, "the access check of --redis-listen")
	counted := func(ctx context.Context, c *door.Caller) (context.Context, error) {
		ctx, err := hook(ctx, c)
		logins.Add(err)
		return ctx, err
	}
	return countedCells{cells, w.Tally(listener, "--redis-listen")}, counted
}

type countedCells struct {
	door.Cells
	tally *Tally
}

func (c countedCells) ApplyCells(ctx context.Context, calls []cell.Call) {
	c.Cells.ApplyCells(ctx, calls)
	var err error
	for i := 0; i < len(calls) && err == nil; i++ {
		err = calls[i].Err
	}
	c.tally.Add(err)
}
