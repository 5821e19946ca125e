package interceptor

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/internal/attributekey"
	"github.com/drossel-dev/drossel/transport/internal/inflight"
	"github.com/drossel-dev/drossel/transport/internal/undecided"
)

// limiter asks about calls. Its options have their defaults.
type limiter struct {
	lim   Checker
	guard *inflight.Guard
	keys  *attributekey.Finder
	opt   Options
}

// newLimiter panics if Options.InFlight is set and lim can't make reservations.
func newLimiter(lim Checker, opt Options) *limiter {
	guard, err := inflight.NewGuard(lim, opt.InFlight)
	if err != nil {
		panic(fmt.Errorf("interceptor: Options: %w", err))
	}
	return &limiter{lim, guard, &attributekey.Finder{Logger: opt.Logger, Misspelt: opt.MisspeltAttributes}, opt.withDefaults()}
}

// admit returns nil when a call, or a message of it, may go on: at once, or when it is its turn. The error is for the caller. announced says
// that the metadata of the call has told of its limit already.
func (l *limiter) admit(ctx context.Context, method string, message any, announced bool) error {
	req, err := l.request(ctx, method, message)
	if err != nil {
		return l.admitted(ctx, method, policy.Decision{}, err, announced)
	}
	d, err := l.decide(ctx, l.lim, req)
	return l.admitted(ctx, method, d, err, announced)
}

// admitCall does what admit does for a call, and not a message. The result is not nil if a limit in flight counts it.
func (l *limiter) admitCall(ctx context.Context, method string, message any) (*inflight.Call, error) {
	req, err := l.request(ctx, method, message)
	if err != nil {
		return nil, l.admitted(ctx, method, policy.Decision{}, err, false)
	}
	lim, call := l.guard.For(&req)
	d, err := l.decide(ctx, lim, req)
	if err = l.admitted(ctx, method, d, err, false); err != nil {
		call.End(ctx)
		return nil, err
	}
	return call, nil
}

// admitted does what a decision says.
func (l *limiter) admitted(ctx context.Context, method string, d policy.Decision, err error, announced bool) error {
	switch err = undecided.Err(&d, err); {
	case err != nil && ctx.Err() != nil:
		return status.FromContextError(ctx.Err()).Err()
	case err != nil:
		err = l.opt.OnError(ctx, method, err)
		pushBack(ctx, err)
		return err
	}
	if !announced {
		announce(ctx, d)
	}
	switch {
	case !d.Allowed:
		inflight.Excuse(ctx)
		err := Deny(d)
		pushBack(ctx, err)
		return err
	case d.Wait() > 0:
		return await(ctx, d.Wait())
	}
	return nil
}

// request is what is asked about one call.
func (l *limiter) request(ctx context.Context, method string, message any) (policy.Request, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	req := policy.Request{Policy: l.opt.PolicyFor(method), MaxWait: inflight.MaxWait(l.opt.MaxWait)}
	switch {
	case l.opt.Attributes != nil:
		req.Attributes = l.opt.Attributes(ctx, method, md)
	case req.Policy == "":
		req.Attributes = attributes(ctx, method, md, l.opt.proxies())
	}
	if req.Policy != "" && l.opt.Key != nil {
		key, err := l.opt.Key(ctx, method, md)
		if err != nil {
			return req, fmt.Errorf("key of the call: %w", err)
		}
		req.Key = key
	}
	if l.opt.Cost != nil {
		req.Cost = l.opt.Cost(ctx, method, message)
	}
	if l.opt.Costs != nil {
		req.Costs = l.opt.Costs(ctx, method, message)
	}
	req.CheckOnly = l.opt.CheckOnly != nil && l.opt.CheckOnly(method)
	return req, nil
}

// decide asks lim.
func (l *limiter) decide(ctx context.Context, lim Checker, req policy.Request) (policy.Decision, error) {
	if req.Policy != "" && l.opt.Key == nil {
		md, _ := metadata.FromIncomingContext(ctx)
		address, _ := callerKey(ctx, md, l.opt.proxies()) // "" if there is none, which does if the attributes make the key
		return l.keys.Check(ctx, lim, req, address)
	}
	return lim.Check(ctx, req)
}

// pushBack tells clients that repeat calls by a retry policy of gRPC how long to wait, in the trailer grpc-retry-pushback-ms: they do not read RetryInfo.
// A negative one is for never.
func pushBack(ctx context.Context, err error) {
	st, wait := status.Convert(err), int64(-1)
	for _, d := range st.Details() {
		if retry, ok := d.(*errdetails.RetryInfo); ok {
			wait = min(int64((retry.GetRetryDelay().AsDuration()+time.Millisecond-1)/time.Millisecond), math.MaxInt32)
		}
	}
	if wait >= 0 || st.Code() == codes.ResourceExhausted {
		_ = grpc.SetTrailer(ctx, metadata.Pairs("grpc-retry-pushback-ms", strconv.FormatInt(wait, 10)))
	}
}

// announce puts how the limit stands into the header metadata, and that of a denial into the trailer as well: the fields of
// draft-ietf-httpapi-ratelimit-headers-06 in lower case, and x-ratelimit-shadow.
func announce(ctx context.Context, d policy.Decision) {
	md := metadata.MD{}
	for _, f := range headers.Fields([]headers.Style{headers.Draft06}, time.Time{}, d) { // that style has no dates
		md.Set(strings.ToLower(f.Name), f.Value)
	}
	if len(md) > 0 {
		// It fails if an interceptor before this one has sent the headers. The call is not worse for it.
		_ = grpc.SetHeader(ctx, md)
		if !d.Allowed {
			_ = grpc.SetTrailer(ctx, md)
		}
	}
}

// await waits for a turn. The error is for the caller, whose context ended before it.
func await(ctx context.Context, turn time.Duration) error {
	until, cancel := context.WithTimeout(ctx, turn)
	defer cancel()
	<-until.Done()
	return status.FromContextError(ctx.Err()).Err() // nil if it was the turn that came
}
