package lines

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/protect"
	"github.com/drossel-dev/drossel/transport"
)

// backend is the supply of places at a protected backend.
type backend struct {
	line    *line
	control *protect.Controller // made of what the first request knows
}

func (b *backend) join(now time.Duration, e *entry) float64 {
	cfg := protect.Config{Most: e.group.Limits()[0].Burst, Errors: e.Errors, Breaker: e.Breaker}
	if b.control == nil {
		b.control = protect.New(cfg, e.Learned)
	}
	if b.control.SetConfig(cfg); e.Refused > 0 {
		b.control.Refused(bucket.Instant(now), e.Refused)
	}
	return 1
}

func (b *backend) give(now time.Duration, e *entry) {
	if e.Verb == transport.TicketRuns {
		e.call = b.control.Adopt(bucket.Instant(now))
	} else {
		e.call = b.control.Begin(bucket.Instant(now))
	}
}

func (b *backend) leave(now time.Duration, e *entry, how protect.Outcome) {
	if e.call != nil {
		b.control.End(bucket.Instant(now), e.call, how)
	}
}

func (b *backend) fits(now time.Duration, _ *entry) (bool, time.Duration) {
	return b.control.Admits(bucket.Instant(now)), b.control.Due(bucket.Instant(now))
}

func (b *backend) expect(now time.Duration, e *entry) (time.Duration, transport.Turn) {
	t := transport.Turn{Refusal: uint8(policy.BackendFull), RetryAfter: b.control.RetryAfter(bucket.Instant(now))}
	if b.learned().Open {
		t.Refusal = uint8(policy.BackendFails)
		return never, t
	}
	return b.line.byPace(e), t
}

func (*backend) knows(*entry) bool            { return true }
func (b *backend) heldBack(now time.Duration) { b.control.HeldBack(bucket.Instant(now)) }
func (b *backend) refused(now time.Duration)  { b.control.Refused(bucket.Instant(now), 1) }
func (b *backend) learned() protect.Learned   { return b.control.Learned() }
