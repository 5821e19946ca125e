package limit

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/transport/middleware"
)

// routeNames names the limits of Limiter.Limit. A name is derived from the program, the calling function,
// the rate, and how many limits with that rate the function has created before. So the instances of a
// program agree on it, other programs do not share it, and changes to other functions do not affect it.
type routeNames struct {
	persistent  bool // the counts outlast this process
	serving     atomic.Bool
	log         *slog.Logger
	warnOfReuse sync.Once

	mu      sync.Mutex
	counts  map[string]int // by function and rate
	byStack map[creator]namedSite
	sites   map[string]*callSite // by file and line
}

type namedSite struct {
	name string
	site *callSite
}

// A callSite is a line that creates limits without a name, whose counts outlast the process.
type callSite struct {
	line   string
	warned atomic.Bool
}

// warnIfLong warns once of a limit whose counts are worth keeping across a deployment. s may be nil.
func (s *callSite) warnIfLong(opt *middleware.Options, period time.Duration) {
	if s == nil || period <= time.Minute || s.warned.Swap(true) {
		return
	}
	opt.Logger.Warn("a limit has no name, so a change of the code can reset its counts or give them to another route; "+
		"add limit.Named, which resets them once", "at", s.line, "limit", opt.Policy)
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
// again, or a limit that is created for each request would never deny. The site is nil if the counts end
// with the process.
func (n *routeNames) next(rate string) (string, *callSite) {
	c := creator{rate: nameOfRate(rate)}
	const skipped = 3 // Callers, next and Limit
	depth := runtime.Callers(skipped, c.stack[:])
	n.mu.Lock()
	defer n.mu.Unlock()
	if known, ok := n.byStack[c]; ok && n.serving.Load() {
		n.warnOfReuse.Do(func() {
			n.log.Warn("the same code has created a limit again after the first request, so both share their counts; "+
				"if they are for different routes, add limit.Named", "limit", known.name)
		})
		return known.name, known.site
	}
	if n.counts == nil {
		n.counts = make(map[string]int)
		n.byStack = make(map[creator]namedSite)
		n.sites = make(map[string]*callSite)
	}
	caller, _ := runtime.CallersFrames(c.stack[:depth]).Next()
	scope := caller.Function + " " + c.rate
	n.counts[scope]++
	sum := sha256.Sum256(fmt.Appendln(nil, programPath(), scope, n.counts[scope]))
	name := fmt.Sprintf("%s:%x", c.rate, sum[:4])
	var site *callSite
	if n.persistent {
		line := fmt.Sprintf("%s:%d", caller.File, caller.Line)
		site = cmp.Or(n.sites[line], &callSite{line: line})
		n.sites[line] = site
	}
	if _, ok := n.byStack[c]; !ok {
		n.byStack[c] = namedSite{name, site}
	}
	return name, site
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
