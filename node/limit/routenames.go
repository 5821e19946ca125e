package limit

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
)

// routeNames names the limits of Limiter.Limit. A name is derived from the program, the calling function,
// the rate, and how many limits with that rate the function has created before. So the instances of a
// program agree on it, other programs do not share it, and changes to other functions do not affect it.
type routeNames struct {
	serving     atomic.Bool
	log         *slog.Logger
	warnOfReuse sync.Once

	mu      sync.Mutex
	counts  map[string]int // by function and rate
	byStack map[creator]string
}

type creator struct {
	stack [16]uintptr
	rate  string
}

func (n *routeNames) noteRequest() {
	if !n.serving.Load() {
		n.serving.Store(true)
	}
}

// next returns the name for the caller of Limit. Once requests arrive, the same code gets the same name
// again, or a limit that is created for each request would never deny.
func (n *routeNames) next(rate string) string {
	c := creator{rate: nameOfRate(rate)}
	const skipped = 3 // Callers, next and Limit
	depth := runtime.Callers(skipped, c.stack[:])
	n.mu.Lock()
	defer n.mu.Unlock()
	if known, ok := n.byStack[c]; ok && n.serving.Load() {
		n.warnOfReuse.Do(func() {
			n.log.Warn("the same code has created a limit again after the first request, so both share their counts; "+
				"if they are for different routes, add limit.Named", "limit", known)
		})
		return known
	}
	if n.counts == nil {
		n.counts = make(map[string]int)
		n.byStack = make(map[creator]string)
	}
	caller, _ := runtime.CallersFrames(c.stack[:depth]).Next()
	scope := caller.Function + " " + c.rate
	n.counts[scope]++
	sum := sha256.Sum256(fmt.Appendln(nil, programPath(), scope, n.counts[scope]))
	name := fmt.Sprintf("%s:%x", c.rate, sum[:4])
	if _, ok := n.byStack[c]; !ok {
		n.byStack[c] = name
	}
	return name
}

var programPath = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return info.Path
	}
	return ""
})

// nameOfRate returns the text of a rate without spaces.
func nameOfRate(rate string) string {
	return strings.Replace(strings.Join(strings.Fields(rate), ""), "sliding", ",sliding", 1)
}
