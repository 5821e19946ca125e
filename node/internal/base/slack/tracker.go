package pace

import (
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

const (
	// Step is the unit of slack, so that small delays change nothing. It is also the shortest authority lease.
	Step = 400 * time.Millisecond
	// MaxSlack bounds the slack, so that a lease lasts at most 16 s. All releases must agree on it: a restarted
	// member relies on it for safety.
	MaxSlack = 39 * Step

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

// A Pace turns observed delays into slack: how much longer than usual to wait. It rises at once, and falls
// gradually. The zero value has no slack. It is not safe for concurrent use.
type Pace struct {
	local  peak // for the delays of this process
	remote peak // for those of its peers

	lastRoundTrip time.Duration
	sampledAt     bucket.Instant
	strain        time.Duration // rises while the process lags, and falls while it does not
	shortUntil    bucket.Instant
}

// Lagged records how long goroutines currently wait for the CPU.
func (p *Pace) Lagged(now bucket.Instant, lag time.Duration) {
	p.local.raise(now, slackLags*lag)
	p.sample(now, lag)
}

// Stalled records that the process has not run for a while. That may have been a single pause, so each stall
// adds only one Step. The brief pauses of a CPU limit add none, but show that the process is short of CPU.
func (p *Pace) Stalled(now bucket.Instant, d time.Duration) {
	if d >= minStall {
		p.local.raise(now, min(p.LocalSlack(now)+Step, max(slackLags*d, stallSlack)))
	}
	if d >= shortLag {
		p.sample(now, d)
	}
}

func (p *Pace) sample(now bucket.Instant, lag time.Duration) {
	weight := min(time.Duration(now-p.sampledAt), maxSampleWeight)
	p.sampledAt = now
	if lag < shortLag {
		p.strain = max(0, p.strain-weight/4)
		return
	}
	p.strain = min(p.strain+weight, shortAfter)
	if p.strain == shortAfter {
		p.shortUntil = now + bucket.Instant(shortMemory)
	}
}

// RoundTrip records how long an answer has taken. A single slow answer, as after an outage, is ignored.
func (p *Pace) RoundTrip(now bucket.Instant, d time.Duration) {
	p.remote.raise(now, slackRoundTrips*min(d, p.lastRoundTrip))
	p.lastRoundTrip = d
}

// Slack returns how much longer than usual to wait: a multiple of Step, up to MaxSlack.
func (p *Pace) Slack(now bucket.Instant) time.Duration {
	return max(p.local.at(now), p.remote.at(now))
}

// LocalSlack is like Slack, but ignores round trips.
func (p *Pace) LocalSlack(now bucket.Instant) time.Duration { return p.local.at(now) }

// IsShort reports whether the process has recently been short of CPU for a second or more.
func (p *Pace) IsShort(now bucket.Instant) bool { return p.shortUntil != 0 && now < p.shortUntil }

// IsStillShort is like IsShort, but reports false once the lag has ended for a second.
func (p *Pace) IsStillShort(now bucket.Instant) bool {
	return p.IsShort(now + bucket.Instant(shortMemory-shortAfter))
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
	slack = min(slack, MaxSlack).Truncate(Step)
	if slack >= p.at(now) {
		p.slack = slack
		p.until = now + bucket.Instant(min(max(slack, minHold), maxHold))
	}
}
