package adapters

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/transport/api"
)

const (
	hourly = "api: {key: [user], limits: [{rate: 1/h}]}"
	paced  = "api: {key: [user], limits: [{algorithm: pacer, rate: 1/s, max_wait: 8s}]}"
)

// A trial is one case with one adapter, one limiter and one setting of FailClosed.
type trial struct {
	*testing.T
	backend
	send      sender
	undecided outcome // of a request that no limiter decides
}

// expect sends a request, whose outcome must come within the given time.
func (tr trial) expect(ctx context.Context, want outcome, within time.Duration) {
	tr.Helper()
	begun := time.Now()
	if got, took := tr.send(ctx), time.Since(begun); got != want || took > within {
		tr.Errorf("%s after %v, want %s within %v", got, took, want, within)
	}
}

func (tr trial) timeout(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(tr.Context(), d)
	tr.Cleanup(cancel)
	return ctx
}

func (tr trial) cancelled(after time.Duration) context.Context {
	ctx, cancel := context.WithCancel(tr.Context())
	if time.AfterFunc(after, cancel); after == 0 {
		cancel()
	}
	return ctx
}

// prompt is the time for a round trip, and the client's pauses between attempts.
const prompt = 10 * time.Millisecond

var cases = []struct {
	name, policies string
	run            func(trial)
}{
	{"denial", hourly, func(tr trial) {
		tr.expect(tr.Context(), served, prompt)
		tr.expect(tr.Context(), limited, prompt)
	}},
	{"limiter stopped", hourly, func(tr trial) {
		tr.expect(tr.Context(), served, prompt)
		tr.stop()
		tr.expect(tr.Context(), tr.undecided, 300*time.Millisecond)
		tr.expect(tr.cancelled(0), ended, 0)
	}},
	{"limiter hangs", hourly, func(tr trial) {
		tr.hang()
		tr.expect(tr.Context(), tr.undecided, 300*time.Millisecond)
	}},
	{"no policies yet", "", func(tr trial) { tr.expect(tr.Context(), tr.undecided, prompt) }},
	{"unknown policy", "other: {key: [user], limits: [{rate: 1/h}]}", func(tr trial) {
		tr.expect(tr.Context(), misconfigured, prompt)
	}},
	{"ended before", hourly, func(tr trial) {
		tr.expect(tr.timeout(0), ended, 0)
		tr.expect(tr.cancelled(0), ended, 0)
		tr.expect(tr.Context(), served, prompt)
	}},
	{"deadline before the turn", paced, func(tr trial) {
		tr.expect(tr.Context(), served, prompt)
		for range 3 {
			tr.expect(tr.timeout(500*time.Millisecond), limited, prompt)
		}
		tr.expect(tr.timeout(time.Second+time.Millisecond), limited, prompt)
		tr.expect(tr.timeout(1500*time.Millisecond), served, time.Second+prompt)
	}},
	{"cancelled before the turn", paced, func(tr trial) {
		tr.expect(tr.Context(), served, prompt)
		tr.expect(tr.cancelled(300*time.Millisecond), ended, 300*time.Millisecond+prompt)
	}},
}

func TestCases(t *testing.T) {
	for _, c := range cases {
		for backendName, start := range backends {
			for adapterName, adapt := range adapters {
				for closed, undecided := range map[bool]outcome{false: served, true: unavailable} {
					t.Run(fmt.Sprintf("%s/%s/%s/FailClosed=%t", c.name, backendName, adapterName, closed), func(t *testing.T) {
						synctest.Test(t, func(t *testing.T) {
							b := start(t, c.policies)
							c.run(trial{t, b, adapt(b.limiter, closed), undecided})
						})
					})
				}
			}
		}
	}
}

// TestClientSettings checks that a request is refused if either the client or the adapter says so.
func TestClientSettings(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  api.ClientConfig
		open outcome // without FailClosed
	}{
		"Leases":        {api.ClientConfig{Leases: true}, served},
		"FallbackError": {api.ClientConfig{Fallback: api.FallbackError}, served},
		"FallbackDeny":  {api.ClientConfig{Fallback: api.FallbackDeny}, unavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := clientWith(c.cfg)(t, hourly)
			b.stop()
			for adapterName, adapt := range adapters {
				for closed, want := range map[bool]outcome{false: c.open, true: unavailable} {
					if want == unavailable && c.cfg.Fallback == api.FallbackDeny && strings.HasPrefix(adapterName, "pace") {
						want = limited // it is a denial with a RetryAfter, which pace waits out until its MaxWait
					}
					if got := adapt(b.limiter, closed)(t.Context()); got != want {
						t.Errorf("%s, %s, FailClosed=%t: %s, want %s", name, adapterName, closed, got, want)
					}
				}
			}
		})
	}
}

// TestContextEndsWhileNodeHangs checks that the end of a request is no outage, which would admit it.
func TestContextEndsWhileNodeHangs(t *testing.T) {
	for name, adapt := range adapters {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := backends["client"](t, hourly)
				tr := trial{T: t, send: adapt(b.limiter, false)}
				b.hang()
				tr.expect(tr.cancelled(prompt), ended, prompt)
				tr.expect(tr.timeout(prompt), ended, prompt)
			})
		})
	}
}
