package overview

import "time"

// Timeouts describes the checks that fallbacks have decided at one node because the owner of the key
// was connected, but did not answer in time. It covers the last one to two minutes.
type Timeouts struct {
	// Checks counts those checks, and Answered the checks that other nodes answered in the same
	// period.
	Checks   uint64 `json:"checks"`
	Answered uint64 `json:"answered"`
	// Owners names the nodes that were late, as far as they are known.
	Owners []string `json:"owners,omitempty"`
	// Deadline is the node's configured deadline. Callers may have set shorter ones.
	Deadline time.Duration `json:"deadline_ns"`
	// Overrun is the longest time by which the node itself missed a deadline. More than a few
	// milliseconds mean that its process was not running.
	Overrun time.Duration `json:"overrun_ns"`
}

// Starved reports whether the node's own process was paused or short of CPU time.
func (t *Timeouts) Starved() bool { return t.Overrun >= 20*time.Millisecond }

// Frequent reports whether timeouts are more than sporadic: at least five, and at least one per
// thousand answers.
func (t *Timeouts) Frequent() bool { return t.Checks >= 5 && t.Checks*1000 >= t.Answered }
