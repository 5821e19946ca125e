package llm

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// meter is what Transport and Gateway have in common: it reserves for calls, and remembers which are under way.
type meter struct {
	isGateway atomic.Bool // so responses report the limits
	counters  counters
	underway  underway
	readers   atomic.Int64 // answers that are read on
	refusers  refusers
	ratios    ratios
	without   atomic.Uint32 // the units that the policies lack; see reserveKnown
	failures  atomic.Uint64
	mistakes  atomic.Uint64
}

// Stats are how many calls there were since the beginning.
type Stats struct {
	// Calls were sent, and Denied were not, because of a limit.
	Calls, Denied uint64
	// Undecided were sent, or refused with FailClosed, while the Limiter could not be asked.
	Undecided uint64
	// Estimated are those whose usage is not known exactly. NoUsage are those of them whose answer was complete, and did not say what it has used: if there are
	// many, the API does not tell it.
	Estimated, NoUsage uint64
	// ReadOn are those whose answer was read on after the caller had hung up.
	ReadOn uint64
	// NotBooked are those whose usage the Limiter has not taken: for them counts what was reserved.
	NotBooked uint64
	// Unmetered counts the requests for an Unmetered endpoint.
	Unmetered uint64
}

type counters struct{ calls, denied, undecided, estimated, noUsage, readOn, notBooked, unmetered atomic.Uint64 }

func (m *meter) stats() Stats {
	c := &m.counters
	return Stats{
		Calls: c.calls.Load(), Denied: c.denied.Load(), Undecided: c.undecided.Load(), Estimated: c.estimated.Load(), NoUsage: c.noUsage.Load(),
		ReadOn: c.readOn.Load(), NotBooked: c.notBooked.Load(), Unmetered: c.unmetered.Load(),
	}
}

// begin reads a request, and reserves what it may use. It returns neither a call nor a refusal for a request that is not limited.
func (m *meter) begin(lim Limiter, opt *Options, r *http.Request) (*call, *refusal) {
	route := headers.Path(r.URL.EscapedPath())
	metering := meteringOf(r, route)
	if metering == Free && !countsAsRequest(r, route) || opt.Skip != nil && opt.Skip(r) {
		return nil, nil
	}
	if metering == Unmetered {
		if n := m.counters.unmetered.Add(1); n&(n-1) == 0 && opt.Logger != nil {
			opt.Logger.Warn("the tokens of a request are neither limited nor billed, because its endpoint reports no usage",
				"route", route, "requests", n)
		}
		if !countsAsRequest(r, route) {
			return nil, nil
		}
	}
	ctx := r.Context()
	if ctx.Err() != nil {
		return nil, &refusal{err: context.Cause(ctx)}
	}
	a, status, reason := readAsked(r, metering, opt.maxBody())
	if status != 0 {
		return nil, refuse(a.api, status, reason, 0)
	}
	c := &call{meter: m, lim: lim, opt: opt, request: r, asked: a}
	c.ctx, c.cancelFor = context.WithCancelCause(context.WithoutCancel(ctx))
	if no := c.reserve(ctx); no != nil {
		return nil, no
	}
	m.counters.calls.Add(1)
	m.underway.enter(c)
	return c, nil
}

// undecided returns the refusal of a call about which the Limiter could not be asked, or nil if it is sent all the same.
func (m *meter) undecided(c *call, err error) *refusal {
	m.counters.undecided.Add(1)
	if undecided.IsMisconfigured(err) {
		if n := m.mistakes.Add(1); n&(n-1) == 0 {
			cmp.Or(c.opt.Logger, slog.Default()).Error("calls are answered 500: correct the Options of package llm, or the policies", "err", err, "calls", n)
		}
		return refuse(c.asked.api, http.StatusInternalServerError, "The limits of this service are not set up correctly.", 0)
	}
	invalid := errors.Is(err, policy.ErrInvalid)
	if n := m.failures.Add(1); n&(n-1) == 0 && c.opt.Logger != nil {
		c.opt.Logger.Warn("call not decided; "+
			"if the request is valid, check that the limiter runs and can be reached", "err", err, "sent", !invalid && !c.opt.FailClosed, "failures", n)
	}
	switch missing, lacks := errors.AsType[*policy.MissingKeyError](err); {
	case lacks && c.asked.tokenless && slices.Equal(missing.Attributes, []string{"model"}): // it needs none
		return nil
	case lacks:
		text := "The request has no " + strings.Join(missing.Attributes, " or ") + ", by which its limits are counted."
		return refuse(c.asked.api, http.StatusBadRequest, text, 0)
	case invalid:
		return refuse(c.asked.api, http.StatusBadRequest, "The limits of this service cannot be applied to the request.", 0)
	case c.opt.FailClosed:
		return c.deny(policy.Decision{DecidedBy: policy.Timeout, RetryAfter: time.Second})
	}
	return nil
}
