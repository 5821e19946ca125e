package door_test

import (
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// TestReservationCounts: a reservation counts as a check, and each call about it by itself.
func TestReservationCounts(t *testing.T) {
	var c door.Counts
	yes := policy.Result{Decision: policy.Decision{Allowed: true, Degraded: true}}
	for _, result := range []policy.Result{yes, yes, {}, {Err: policy.ErrInvalid}} {
		for _, call := range []door.Call{door.Reserve, door.Begin, door.Extend, door.Settle, door.Cancel} {
			c.Record(t.Context(), call, 0, make([]policy.Request, 1), []policy.Result{result}, 0)
		}
	}
	asked, booked := door.CallStats{Done: 2, Denied: 1, Failed: 1}, door.CallStats{Done: 3, Failed: 1}
	want := door.Stats{Allowed: 2, Denied: 1, Failed: 1, Degraded: 2, Begin: asked, Extend: asked, Settle: booked, Cancel: booked}
	if got := c.Stats(); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestReservable(t *testing.T) {
	for _, req := range []policy.Request{{CheckOnly: true}, {Refund: true}, {Ago: time.Second}} {
		if door.Reservable(&req) == nil {
			t.Errorf("%+v can be reserved", req)
		}
	}
	if err := door.Reservable(&policy.Request{Policy: "api", Cost: 3, ID: "r"}); err != nil {
		t.Error(err)
	}
}
