package access

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/lending"
)

// generous confirms everything.
type generous struct{ caller string }

func (*generous) Name() string { return "" }
func (g *generous) Lend(_ context.Context, caller string, reqs []lending.Request) []lending.Grant {
	g.caller = caller
	return slices.Repeat([]lending.Grant{{Confirmed: true}}, len(reqs))
}

// TestLender: a token gets leases of the policies that it may check, unless it has a rate.
func TestLender(t *testing.T) {
	reqs := []lending.Request{{Check: policy.Request{Policy: "other"}}, {}, {Check: policy.Request{Policy: "api"}}}
	for want, token := range map[[3]bool]Token{
		{true, true, true}:    {Role: Check},
		{false, false, true}:  {Role: Check, Policies: []string{"api"}},
		{false, false, false}: {Role: Check, Rate: "2/s"},
	} {
		book := new(Book).With([]Record{record(t, "drossel_a", token)})
		hook := New(Config{Now: time.Now, Book: func() *Book { return book }}).Hook(Door{})
		ctx, err := hook(t.Context(), call("/drossel.v1.RateLimiter/CheckBatch", away, "drossel_a", nil))
		if err != nil {
			t.Fatal(err)
		}
		node := new(generous)
		g := Lender(node).Lend(ctx, "an address", reqs)
		if got := [3]bool{g[0].Confirmed, g[1].Confirmed, g[2].Confirmed}; got != want || node.caller == "an address" {
			t.Errorf("%+v: %v for %q, want %v for the token", token, got, node.caller, want)
		}
	}
}
