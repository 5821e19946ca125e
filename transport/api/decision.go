package api

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api/drosselv1"
)

// decision returns the message of a decision.
func decision(d policy.Decision) *drosselv1.Decision {
	room := new(struct { // one allocation for what every decision has
		drosselv1.Decision
		resetAfter, window durationpb.Duration
	})
	out := &room.Decision
	*out = drosselv1.Decision{
		Allowed:    d.Allowed,
		Limit:      d.Limit,
		Remaining:  d.Remaining,
		ResetAfter: setDuration(&room.resetAfter, d.ResetAfter),
		Never:      d.Never,
		Refills:    d.Refills,
		LimitName:  d.LimitName,
		Policy:     d.Policy,
		DecidedBy:  drosselv1.DecidedBy(d.DecidedBy), // the numbers are the same
		Degraded:   d.Degraded,
		Node:       d.Node,
		Window:     setDuration(&room.window, d.Window),
		Overage:    d.Overage,
		Unit:       d.Unit,
		Denial:     d.Denial.String(),
		Refusal:    drosselv1.Refusal(d.Refusal),

		ShadowDenied: d.ShadowDenied,
	}
	if !d.Allowed && !d.Never {
		out.RetryAfter = durationpb.New(d.RetryAfter)
	}
	if d.Wait() > 0 {
		out.Wait = durationpb.New(d.Wait())
	}
	if d.Waited > 0 {
		out.Waited = durationpb.New(d.Waited)
	}
	return out
}

func setDuration(in *durationpb.Duration, d time.Duration) *durationpb.Duration {
	in.Seconds, in.Nanos = int64(d/time.Second), int32(d%time.Second)
	return in
}
