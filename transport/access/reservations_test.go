package access

import (
	"errors"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// TestReserving: a token reserves for the policies that it may check, and as often. What it has reserved it may always settle.
func TestReserving(t *testing.T) {
	book := new(Book).With([]Record{
		record(t, "drossel_a", Token{Role: Check, Policies: []string{"api"}, Rate: "2/s"}), record(t, "drossel_read", Token{Role: Read}),
	})
	hook := New(Config{Now: time.Now, Book: func() *Book { return book }}).Hook(Door{})
	for _, method := range []string{"POST /v1/reserve", "POST /v1/settle", "/drossel.v1.Reservations/Reserve", "/drossel.v1.Reservations/Cancel"} {
		if _, err := hook(t.Context(), call(method, away, "drossel_read", nil)); !errors.Is(err, door.ErrForbidden) {
			t.Errorf("%s with a token that may only read: %v", method, err)
		}
	}
	ctx, err := hook(t.Context(), call("POST /v1/reserve", away, "drossel_a", nil))
	if err != nil {
		t.Fatal(err)
	}
	inner := &counting{left: 2}
	ask := func(call door.Call, name string) policy.Result {
		return enforced{inner}.call(ctx, call, policy.Request{Policy: name})[0]
	}
	if got := ask(door.Reserve, "other"); !errors.Is(got.Err, door.ErrForbidden) || inner.checks != 0 {
		t.Errorf("another policy: %v", got.Err)
	}
	if got := ask(door.Reserve, ratePolicy); !errors.Is(got.Err, policy.ErrInvalid) || inner.checks != 0 {
		t.Errorf("the rate of tokens: %v", got.Err)
	}
	for i, want := range []string{"", "", "token"} {
		if got := ask(door.Reserve, "api"); got.Err != nil || got.Decision.LimitName != want {
			t.Errorf("reservation %d of 2 a second: %+v", i+1, got)
		}
	}
	for _, call := range []door.Call{door.Begin, door.Extend, door.Settle, door.Cancel} {
		ask(call, "")
	}
	if inner.checks != 6 {
		t.Errorf("%d calls reached the node, want 2 reservations and 4 others", inner.checks)
	}
}
