package meter_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/test/receiver"
)

// A slowArbiter takes 50 ms for each claim. While it is full, it accepts no claims.
type slowArbiter struct {
	first      sync.Map
	full, hung atomic.Bool
}

func (a *slowArbiter) Claim(_ context.Context, number, attempt uint64, _ time.Duration) (bool, error) {
	time.Sleep(50 * time.Millisecond)
	if a.full.Load() {
		return false, errors.New("full")
	}
	first, _ := a.first.LoadOrStore(number, attempt)
	return first == attempt, nil
}

func (a *slowArbiter) IsClaimed(ctx context.Context, number uint64, _ time.Duration) (bool, error) {
	if a.hung.Load() {
		<-ctx.Done()
	}
	_, claimed := a.first.Load(number)
	return claimed, ctx.Err()
}

func resolve(t *testing.T, m *meter.Meter) *slowArbiter {
	a := new(slowArbiter)
	var wg sync.WaitGroup
	wg.Go(func() { m.Resolve(t.Context(), a) })
	t.Cleanup(wg.Wait)
	synctest.Wait()
	return a
}

func once(number int, isCheck bool) meter.Once {
	uses := []meter.Use{{Series: *of("ann"), Amount: 1}}
	return meter.Once{Number: uint64(number), Uses: uses, Window: time.Hour, IsCheck: isCheck}
}

// wantBill compares the sums of all usage and of all gaps.
func wantBill(t *testing.T, sink *receiver.Sink, wantBilled, wantLost int) {
	t.Helper()
	billed, lost := 0, 0
	for _, e := range sink.Events() {
		value, _ := strconv.Atoi(e.Data.Value)
		gap, _ := strconv.Atoi(e.Data.AtMost)
		billed += value
		lost += gap
	}
	if billed != wantBilled || lost != wantLost {
		t.Errorf("%d billed and %d lost, want %d and %d", billed, lost, wantBilled, wantLost)
	}
}

func TestBurstWaitsForClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		m := open(t, meter.Config{Dir: t.TempDir(), Sink: sink, MaxWaiting: 256})
		resolve(t, m)
		for i := range 1000 {
			must(t, m.Await(once(i, true), false))
		}
		m.CatchUp(t.Context())
		must(t, m.Close(t.Context()))
		wantBill(t, sink, 1000, 0)
	})
}

func TestBacklogAtItsBounds(t *testing.T) {
	machine.Sweep(t)
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		cfg := meter.Config{Dir: t.TempDir(), Sink: sink, MaxWaiting: 200}
		m := open(t, cfg)
		a := resolve(t, m)
		must(t, m.Await(once(0, true), false))
		pass(time.Minute)
		a.full.Store(true)
		began := time.Now()
		for i := 1; i <= 400; i++ {
			if got := m.RefusesReservations(); got != (i > 300) {
				t.Fatalf("before claim %d, RefusesReservations = %v", i, got)
			}
			must(t, m.Await(once(i, i <= 100), false))
		}
		must(t, m.Await(once(0, true), false)) // repetitions of a billed and of a pending check
		must(t, m.Await(once(1, true), false))
		a.hung.Store(true)
		for _, isCheck := range []bool{true, false} {
			if err := m.Await(once(401, isCheck), false); !errors.Is(err, meter.ErrBacklog) {
				t.Errorf("beyond the bound: %v", err)
			}
		}
		m.CatchUp(t.Context())
		if waited := time.Since(began); waited > time.Second {
			t.Errorf("callers waited %v for an arbiter that fails", waited)
		}

		pass(time.Hour / 6)
		cfg.Dir = sink.Crash(t, m, cfg.Dir)
		cfg.MaxWaiting = 2 // a lower bound drops nothing from the journal
		resolve(t, open(t, cfg))
		pass(2 * time.Minute)
		wantBill(t, sink, 401, 0)
	})
}

func TestBacklogWithFullSpool(t *testing.T) {
	for deny, lost := range map[bool]int{false: 4, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			sink := new(receiver.Sink)
			sink.Away.Store(true)
			m := open(t, meter.Config{Dir: t.TempDir(), Sink: sink, MaxWaiting: 4, SpoolBytes: 1, DenyWhenFull: deny})
			for range 2 {
				m.Add(of("ann"), 1)
				pass(time.Minute)
			}
			refused := 0
			for i := range 10 {
				if errors.Is(m.Await(once(i, false), false), meter.ErrBacklog) {
					refused++
				}
			}
			if refused != 4-lost || m.RefusesReservations() != deny {
				t.Errorf("deny %v: %d refused, RefusesReservations = %v", deny, refused, m.RefusesReservations())
			}
			sink.Away.Store(false)
			resolve(t, m)
			pass(5 * time.Minute)
			wantBill(t, sink, 8, lost)
		})
	}
}

func TestSlowDiskLosesNothing(t *testing.T) {
	for name, count := range map[string]func(m *meter.Meter, i int){
		"counters": func(m *meter.Meter, i int) { m.Add(of(fmt.Sprint(i)), 1) },
		"journal":  func(m *meter.Meter, i int) { _ = m.Record(once(i, false).Uses, false) },
	} {
		for _, hangs := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				meter.FlushAt(t, 10)
				meter.FlushAtBytes(t, 2000)
				sink := new(receiver.Sink)
				m := open(t, meter.Config{Dir: t.TempDir(), Sink: sink})
				if hangs {
					m.StopFlushing()
				}
				began := time.Now()
				for i := range 200 {
					count(m, i)
				}
				if waited := time.Since(began); (waited > 0) != hangs {
					t.Errorf("%s, disk hangs %v: callers waited %v", name, hangs, waited)
				}
				must(t, m.Close(t.Context()))
				wantBill(t, sink, 200, 0)
			})
		}
	}
}

// A stalledSink lets its first call time out, and asks for a pause of a year in its second.
type stalledSink struct {
	receiver.Sink
	calls int
}

func (s *stalledSink) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	s.calls++
	switch s.calls {
	case 1:
		<-ctx.Done()
		return nil, ctx.Err()
	case 2:
		return nil, &meter.PartialError{Err: errors.New("busy"), RetryAfter: 365 * 24 * time.Hour}
	}
	return s.Sink.Send(ctx, events)
}

func TestDeliveryTimeoutsLoseNothing(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			sink := new(stalledSink)
			cfg := meter.Config{Dir: t.TempDir(), Sink: sink}
			m := open(t, cfg)
			synctest.Wait()
			for i := range meter.MaxSend + 1 {
				m.Add(of(fmt.Sprint(i)), 1)
			}
			pass(time.Minute)
			if restart {
				if m.Close(t.Context()) == nil {
					t.Error("Close does not report the undelivered events")
				}
				open(t, cfg)
			}
			pass(62 * time.Minute)
			wantBill(t, &sink.Sink, meter.MaxSend+1, 0)
		})
	}
}

func TestLongStopReportsOnlyUnsettledReservations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		cfg := meter.Config{Dir: t.TempDir(), Sink: sink}
		m, a := open(t, cfg), new(slowArbiter)
		running, stop := context.WithCancel(t.Context())
		go m.Resolve(running, a)
		for i := range 600 {
			estimate := once(i, false)
			estimate.Delay = 20 * time.Minute
			must(t, m.Await(estimate, false))
			if i > 0 {
				a.first.Store(estimate.Number, uint64(0)) // another node has settled it
			}
		}
		synctest.Wait()
		m.CatchUp(t.Context())
		stop()
		if m.Close(t.Context()) == nil {
			t.Error("Close does not report the open reservation")
		}
		pass(72 * time.Hour)

		m = open(t, cfg)
		resolve(t, m)
		pass(time.Minute)
		must(t, m.Close(t.Context()))
		wantBill(t, sink, 0, 1)
	})
}
