package meter_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/test/receiver"
)

// A muteArbiter neither answers nor fails.
type muteArbiter struct{ slowArbiter }

func (*muteArbiter) Claim(ctx context.Context, _, _ uint64, _ time.Duration) (bool, error) {
	<-ctx.Done()
	return false, ctx.Err()
}

func TestClaimWaitEndsWithoutLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sink := new(receiver.Sink)
		cfg := meter.Config{Dir: t.TempDir(), Sink: sink, MaxWaiting: 16}
		m := open(t, cfg)
		ctx, cancel := context.WithCancel(t.Context())
		go m.Resolve(ctx, new(muteArbiter))
		synctest.Wait()
		began := time.Now()
		must(t, m.Await(once(1, true), false))
		must(t, m.Await(once(2, true), false))
		m.CatchUp(t.Context())
		if waited := time.Since(began); waited != 4*time.Second {
			t.Errorf("waited %v, want 2 s each in Await and CatchUp", waited)
		}
		cancel()
		synctest.Wait()
		if m.Close(t.Context()) == nil {
			t.Error("Close does not report the pending claims")
		}
		resolve(t, open(t, cfg))
		pass(2 * time.Minute)
		wantBill(t, sink, 2, 0)
	})
}

// A sluggishSink takes 25 s for each call.
type sluggishSink struct{ *receiver.Sink }

func (s sluggishSink) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(25 * time.Second):
		return s.Sink.Send(ctx, events)
	}
}

// The daemon gives the last flush to usage files one minute.
func TestCloseDeadlineLeavesUsageInSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 2*meter.MaxSend + 1
		sink, dir := new(receiver.Sink), t.TempDir()
		m := open(t, meter.Config{Dir: dir, Sink: sluggishSink{sink}})
		synctest.Wait()
		for i := range events {
			m.Add(of(fmt.Sprint(i)), 1)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := m.Close(ctx); err == nil || ctx.Err() == nil {
			t.Errorf("Close returned %v, want an error at its deadline", err)
		}
		wantBill(t, sink, events-1, 0)
		open(t, meter.Config{Dir: dir, Sink: sink})
		pass(2 * time.Minute)
		wantBill(t, sink, events, 0)
	})
}
