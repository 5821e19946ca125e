package adapters

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/interceptor"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// byWait is an adapter for the limiters that have Wait.
func byWait(lim limiter, _ bool) sender {
	return func(ctx context.Context) outcome {
		d, err := lim.(interface {
			Wait(context.Context, policy.Request) (policy.Decision, error)
		}).Wait(ctx, policy.Request{Policy: "api", Key: "ann"})
		switch {
		case err != nil:
			return ended
		case d.Allowed:
			return served
		}
		return limited
	}
}

// TestOverloadedPacerKeepsItsRate sends twice the rate of a pacer, with deadlines below its max_wait.
func TestOverloadedPacerKeepsItsRate(t *testing.T) {
	all := map[string]func(limiter, bool) sender{"Wait": byWait}
	for name, adapt := range adapters {
		all[name] = adapt
	}
	for _, backend := range []string{"node", "client"} {
		for name, adapt := range all {
			t.Run(backend+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := backends[backend](t, "api: {key: [user], limits: [{algorithm: pacer, rate: 5/s, max_wait: 3s}]}")
					tr := trial{T: t, send: adapt(b.limiter, true)}
					var mu sync.Mutex
					var wg sync.WaitGroup
					got := map[outcome]int{}
					for range 40 {
						ctx := tr.timeout(500 * time.Millisecond)
						wg.Go(func() {
							o := tr.send(ctx)
							mu.Lock()
							defer mu.Unlock()
							got[o]++
						})
						time.Sleep(100 * time.Millisecond)
					}
					wg.Wait()
					if got[served] < 21 || got[served] > 22 || got[served]+got[limited] != 40 {
						t.Errorf("%v, want a turn every 200 ms for 4.3 s, and the rest denied", got)
					}
				})
			})
		}
	}
}

func TestClientAllowDoesNotSkipPacer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := backends["client"](t, paced).limiter.(*api.Client)
		for i, want := range []bool{true, false, false, false, true} {
			if got, err := c.Allow(t.Context(), "api", "ann"); got != want || err != nil {
				t.Errorf("call %d: %t, %v", i, got, err)
			}
			time.Sleep(260 * time.Millisecond)
		}
	})
}

// TestIdleStreamsLeaveProtectedBackend opens as many idle streams as in_flight admits but four. These
// four slots, and no more, are then left for concurrent unary calls.
func TestIdleStreamsLeaveProtectedBackend(t *testing.T) {
	const streams = 30
	for kind, idle := range map[string]struct {
		begin func(grpc.ServerStream) error
		every time.Duration
	}{
		"sent a message": {func(s grpc.ServerStream) error { return s.SendMsg(nil) }, time.Millisecond},
		"sent a header":  {func(s grpc.ServerStream) error { return s.SendHeader(nil) }, time.Millisecond},
		"receiving":      {func(s grpc.ServerStream) error { return s.RecvMsg(nil) }, 20 * time.Millisecond},
		"silent":         {func(grpc.ServerStream) error { return nil }, 2100 * time.Millisecond},
	} {
		for _, backend := range []string{"node", "client"} {
			t.Run(backend+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := backends[backend](t, "api: {key: [user], with: [backend], limits: [{in_flight: 34}]}, "+
						"backend: {key: [], protect: true}")
					opt := grpcOptions(true, backend == "client")
					stream, unary := interceptor.Stream(b.limiter, opt), interceptor.Unary(b.limiter, opt)
					ctx, cancel := context.WithCancel(t.Context())
					var wg sync.WaitGroup
					defer wg.Wait()
					defer cancel()
					var open atomic.Int32
					openStreams := func(n int) {
						for range n {
							wg.Go(func() {
								stream(nil, idleStream{ctx: ctx}, new(grpc.StreamServerInfo), func(_ any, s grpc.ServerStream) error {
									open.Add(1)
									defer open.Add(-1)
									idle.begin(s)
									<-s.Context().Done()
									return nil
								})
							})
							time.Sleep(idle.every)
						}
						time.Sleep(11 * time.Second) // past a renewal
					}
					if openStreams(streams); open.Load() != streams {
						t.Fatalf("%d of %d streams are open", open.Load(), streams)
					}
					var calls sync.WaitGroup
					for range 4 {
						calls.Go(func() {
							if _, err := unary(ctx, nil, new(grpc.UnaryServerInfo), func(context.Context, any) (any, error) {
								time.Sleep(5 * time.Millisecond)
								return nil, nil
							}); err != nil {
								t.Errorf("a unary call: %v", err)
							}
						})
					}
					calls.Wait()
					if openStreams(6); open.Load() != streams+4 {
						t.Errorf("%d streams are open, want the %d of in_flight", open.Load(), streams+4)
					}
				})
			})
		}
	}
}

type hijacker struct{ *httptest.ResponseRecorder }

func (hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) { return nil, nil, nil }

func TestIdleHTTPStreamsLeaveProtectedBackend(t *testing.T) {
	for kind, begin := range map[string]func(http.ResponseWriter){
		"WebSocket": func(w http.ResponseWriter) { http.NewResponseController(w).Hijack() },
		"server-sent events": func(w http.ResponseWriter) {
			w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
			http.NewResponseController(w).Flush()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var open atomic.Int32
			b := startNode(t, "api: {key: [], protect: true}")
			h := middleware.New(b.limiter, middleware.Options{})(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				open.Add(1)
				begin(w)
				<-r.Context().Done()
			}))
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			for range 100 {
				wg.Go(func() { h.ServeHTTP(hijacker{httptest.NewRecorder()}, chat(ctx)) })
				time.Sleep(time.Millisecond)
			}
			if time.Sleep(time.Second); open.Load() != 100 {
				t.Errorf("%s: %d of 100 are open", kind, open.Load())
			}
		})
	}
}
