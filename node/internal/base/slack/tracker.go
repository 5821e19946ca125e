package slack

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// Step is the unit of slack, so that small delays change nothing. It is also the shortest authority lease.
	Step = 400 * time.Millisecond
	// Max bounds the slack, so that a lease lasts at most 16 s. All releases must agree on it: a restarted
	// member relies on it for safety.
	Max = 39 * Step

	// The slack covers this many waits for the CPU, and this many round trips.
	slackLags       = 12
	slackRoundTrips = 4
	// stallSlack is the slack that a series of stalls reaches, however brief they are.
	stallSlack = 7 * Step
	minStall   = Step / 4

	// A process is short of CPU once its lag has mostly been above shortLag for shortAfter.
	shortLag   = 50 * time.Millisecond
	shortAfter = time.Second
	// shortMemory is how long it then counts as short. It keeps partitions from following each burst of load.
	shortMemory = 30 * time.Second
	// maxSampleWeight limits the time that one sample stands for, so that a single pause is no shortage.
	maxSampleWeight = shortAfter / 4
)

// A Tracker turns observed delays into slack: how much longer than usual to wait. It rises at once, and falls
// gradually. The zero value has no slack. It is not safe for concurrent use.
type Tracker struct {
	local  peak // for the delays of this process
	remote peak // for those of its peers

	lastRoundTrip time.Duration
	sampledAt     bucket.Instant
	strain        time.Duration // rises while the process lags, and falls while it does not
	shortUntil    bucket.Instant
}

// Lagged records how long goroutines currently wait for the CPU.
func (t *Tracker) Lagged(now bucket.Instant, lag time.Duration) {
	t.local.raise(now, slackLags*lag)
	t.sample(now, lag)
}

// Stalled records that the process has not run for a while. That may have been a single pause, so each stall
// adds only one Step. The brief pauses of a CPU limit add none, but show that the process is short of CPU.
func (t *Tracker) Stalled(now bucket.Instant, d time.Duration) {
	if d >= minStall {
		t.local.raise(now, min(t.LocalSlack(now)+Step, max(slackLags*d, stallSlack)))
	}
	if d >= shortLag {
		t.sample(now, d)
	}
}

func (t *Tracker) sample(now bucket.Instant, lag time.Duration) {
	weight := min(time.Duration(now-t.sampledAt), maxSampleWeight)
	t.sampledAt = now
	if lag < shortLag {
		t.strain = max(0, t.strain-weight/4)
		return
	}
	t.strain = min(t.strain+weight, shortAfter)
	if t.strain == shortAfter {
		t.shortUntil = now + bucket.Instant(shortMemory)
	}
}

// RoundTrip records how long an answer has taken. A single slow answer, as after an outage, is ignored.
func (t *Tracker) RoundTrip(now bucket.Instant, d time.Duration) {
	t.remote.raise(now, slackRoundTrips*min(d, t.lastRoundTrip))
	t.lastRoundTrip = d
}

// Slack returns how much longer than usual to wait: a multiple of Step, up to Max.
func (t *Tracker) Slack(now bucket.Instant) time.Duration {
	return max(t.local.at(now), t.remote.at(now))
}

// LocalSlack is like Slack, but ignores round trips.
func (t *Tracker) LocalSlack(now bucket.Instant) time.Duration { return t.local.at(now) }

// IsShort reports whether the process has recently been short of CPU for a second or more.
func (t *Tracker) IsShort(now bucket.Instant) bool { return t.shortUntil != 0 && now < t.shortUntil }

// IsStillShort is like IsShort, but reports false once the lag has ended for a second.
func (t *Tracker) IsStillShort(now bucket.Instant) bool {
	return t.IsShort(now + bucket.Instant(shortMemory-shortAfter))
}

// A peak lasts for its own length, within these bounds, and then halves once per halfLife.
const (
	minHold  = time.Second
	maxHold  = 5 * time.Second
	halfLife = 2 * time.Second
)

// A peak is the highest recent slack.
type peak struct {
	slack time.Duration
	until bucket.Instant
}

func (p *peak) at(now bucket.Instant) time.Duration {
	if p.slack == 0 || now < p.until {
		return p.slack
	}
	halvings := 1 + time.Duration(now-p.until)/halfLife
	return (p.slack >> halvings).Truncate(Step)
}

func (p *peak) raise(now bucket.Instant, slack time.Duration) {
	slack = min(slack, Max).Truncate(Step)
	if slack >= p.at(now) {
		p.slack = slack
		p.until = now + bucket.Instant(min(max(slack, minHold), maxHold))
	}
}
