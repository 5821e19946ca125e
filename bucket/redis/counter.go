package redis

import (
	"strconv"
	"time"
)

// A Counter is a plain Redis counter that holds the usage of one limit in one window. Approximate
// requests use counters instead of the script. Only fixed and calendar windows have them.
type Counter struct {
	Key  string
	Cost int64
	// Life is the minimum time to live. It outlasts the window, because a node whose clock is
	// behind may still use the counter.
	Life time.Duration
}

// counterGrace is how long a counter is kept after its window ends on the caller's clock.
const counterGrace = time.Second

// Counters returns the counter of each limit at the given Unix time in nanoseconds.
func (a *Ask) Counters(unix int64) []Counter {
	all := make([]Counter, len(a.Limits))
	for i := range a.Limits {
		l := &a.Limits[i]
		w := l.WindowAt(unix)
		all[i] = Counter{
			Key:  a.Key() + ":" + strconv.FormatUint(l.Tag, 36) + ":" + strconv.FormatInt(w.Index, 10),
			Cost: a.Costs[i], Life: time.Duration(w.End-unix) + counterGrace,
		}
	}
	return all
}

// Counted computes the reply from the values that the counters had before the costs were added.
func (a *Ask) Counted(unix int64, before []int64) (Reply, error) {
	now := unix / int64(time.Microsecond)
	reply := []int64{1, now}
	for i := range a.Limits {
		l := &a.Limits[i]
		left := l.Burst - min(before[i], 2*maxMicros)
		if a.Costs[i] > 0 && a.Costs[i] > left {
			reply[0] = 0
		}
		reply = append(reply, 2, left, l.WindowAt(unix).Index)
	}
	return a.Read(reply)
}
