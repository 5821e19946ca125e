package peers

import (
	"sync/atomic"
	"time"
)

// latency estimates the high end of a peer's response time. It is a moving average that rises
// quickly and decays slowly. It is safe for concurrent use, but one of two simultaneous
// observations may be lost.
type latency struct{ ns atomic.Int64 }

// initialLatency is the estimate before the first answer.
const initialLatency = time.Millisecond

func (l *latency) get() time.Duration {
	if d := l.ns.Load(); d != 0 {
		return time.Duration(d)
	}
	return initialLatency
}

func (l *latency) observe(took time.Duration) {
	old := l.get()
	if took > old {
		old += (took - old) / 4
	} else {
		old -= (old - took) / 64
	}
	l.ns.Store(int64(max(old, 1)))
}
