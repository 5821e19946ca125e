package slack

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const ms = time.Millisecond

func at(d time.Duration) bucket.Instant { return bucket.Instant(time.Hour + d) }

func TestSlackRisesAndFalls(t *testing.T) {
	for _, c := range []struct{ lag, after, want time.Duration }{
		{30 * ms, 0, 0},
		{100 * ms, 0, 1200 * ms},
		{100 * ms, 1200 * ms, 400 * ms},
		{100 * ms, 3200 * ms, 0},
		{time.Minute, 4999 * ms, Max},
		{time.Minute, 15 * time.Second, 0},
		{time.Minute, 24 * time.Hour, 0},
	} {
		var p Tracker
		p.Lagged(at(0), c.lag)
		if got := p.Slack(at(c.after)); got != c.want {
			t.Errorf("%v after a lag of %v: slack %v, want %v", c.after, c.lag, got, c.want)
		}
	}
}

func TestSinglePauseChangesLittle(t *testing.T) {
	var p Tracker
	p.Stalled(at(0), time.Minute)
	p.RoundTrip(at(0), time.Minute)
	if p.Slack(at(0)) != Step || p.IsShort(at(0)) {
		t.Errorf("got %+v, want one step", p)
	}
	p.RoundTrip(at(0), time.Second)
	if p.Slack(at(0)) != 4*time.Second || p.LocalSlack(at(0)) != Step {
		t.Errorf("got %+v, want 4 s after a second slow round trip", p)
	}
}

func TestThrottledProcessIsShort(t *testing.T) {
	var p Tracker
	for now := time.Duration(0); now <= 2*time.Second; now += 100 * ms {
		p.Stalled(at(now), 70*ms)
		p.Lagged(at(now+20*ms), 0)
	}
	if !p.IsShort(at(31*time.Second)) || p.IsShort(at(32*time.Second)) || p.Slack(at(2*time.Second)) != 0 {
		t.Errorf("got %+v, want a shortage for 30 s, and no slack", p)
	}
}

func TestMeterCountsUnfinishedWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		origin := time.Now()
		m := NewMeter(origin)
		m.SetScheduler(func() { time.Sleep(time.Second) })
		for _, want := range []time.Duration{0, 1200 * ms, 2400 * ms} {
			time.Sleep(100 * ms)
			if got := m.Slack(time.Since(origin)); got != want {
				t.Errorf("after %v: slack %v, want %v", time.Since(origin), got, want)
			}
		}
		m.SetScheduler(func() {})
		time.Sleep(time.Minute)
		if got := m.Read(time.Since(origin)); got != (Reading{}) {
			t.Errorf("a minute later: %+v", got)
		}
	})
}
