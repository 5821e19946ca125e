package nested

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

// An Admission is the context of a request that has passed a layer.
type Admission struct {
	context.Context
	// Decision is the layer's decision.
	Decision policy.Decision
	// User is the API key that the layer has verified, or nil.
	User *policy.APIKey
	// HoldsSlot is set if the layer has reserved a concurrency slot.
	HoldsSlot bool
	// Receipt is for Refund.
	Receipt Receipt

	layer   *Layer // nil if the layer checked nothing
	outer   *Admission
	params  checkParams
	claimed atomic.Bool // set once Outer has returned this admission
}

type admissionKey struct{}

// Init makes a the child of ctx. outer is the result of Outer, or the previous Admission of the
// same layer. req is the request that l checked, or nil if outer layers had already charged
// everything.
func (a *Admission) Init(ctx context.Context, outer *Admission, l *Layer, req *policy.Request) {
	a.Context, a.outer = ctx, outer
	if req != nil {
		a.layer, a.params = l, paramsOf(req)
	}
}

// Value implements context.Context.
func (a *Admission) Value(key any) any {
	if _, ok := key.(admissionKey); ok {
		return a
	}
	if _, ok := key.(userKey); ok && a.User != nil {
		return a.User
	}
	return a.Context.Value(key)
}

// Outer returns the innermost admission of ctx, or nil. It returns each only once, so a handler that
// dispatches further requests under its own context, as for a batch, cannot get them past the limit.
func Outer(ctx context.Context) *Admission {
	if a, ok := ctx.Value(admissionKey{}).(*Admission); ok && !a.claimed.Swap(true) {
		return a
	}
	return nil
}

// Reported returns the decisions of a and the admissions around it, outermost first, except for those
// of layers that report nothing. a may be nil.
func (a *Admission) Reported() (ds []policy.Decision) {
	for ; a != nil; a = a.outer {
		if a.reports() {
			ds = append(ds, a.Decision)
		}
	}
	slices.Reverse(ds)
	return ds
}

func (a *Admission) reports() bool { return a.layer != nil && len(a.layer.styles) > 0 }

// SetHeaders sets the rate limit fields for ds in the given styles. If there are outer admissions, it
// replaces their fields too, so that all describe the tightest limit. outer may be nil.
func SetHeaders(h http.Header, outer *Admission, styles []headers.Style, cur func() time.Time, ds ...policy.Decision) {
	if outer == nil {
		headers.Set(h, styles, cur, ds...)
		return
	}
	if !slices.ContainsFunc(styles, func(s headers.Style) bool { return s != headers.None }) {
		return
	}
	before, all := outer.Reported(), slices.Clone(styles)
	for a := outer; a != nil; a = a.outer {
		if !a.reports() {
			continue
		}
		for _, f := range headers.Fields(a.layer.styles, time.Time{}, before...) {
			h.Del(f.Name) // the tightest limit may not set it: without a window, there is no reset
		}
		all = appendStyles(all, a.layer.styles)
	}
	headers.Set(h, all, cur, append(before, ds...)...)
}

// appendStyles appends those styles of an outer layer that do not conflict with the inner ones.
func appendStyles(inner, outer []headers.Style) []headers.Style {
	for _, s := range outer {
		if !slices.Contains(inner, s) && headers.Validate(append(inner, s)) == nil {
			inner = append(inner, s)
		}
	}
	return inner
}
