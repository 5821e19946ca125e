package bucket

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	_ "time/tzdata" // all nodes need the same zones, whatever their hosts have installed
)

// A windowCache remembers the most recently used window of each period in one time zone. Computing
// a window takes a microsecond, and nearly every caller wants the current one.
type windowCache struct {
	zone   *time.Location
	last   [Year + 1]atomic.Pointer[Window]
	months [32]atomic.Pointer[Window] // indexed by Limit.Starts
}

var windowCaches sync.Map // zone name to *windowCache

// utc is the cache that most limits use. It needs no map lookup.
var utc = &windowCache{zone: time.UTC}

// zoneCache returns the cache of the named time zone, and loads the zone on first use.
func zoneCache(name string) (*windowCache, error) {
	if name == "" || name == "UTC" {
		return utc, nil
	}
	if a, ok := windowCaches.Load(name); ok {
		return a.(*windowCache), nil
	}
	if name == "Local" { // differs from machine to machine
		return nil, fmt.Errorf("time zone %q, want a name such as Europe/Berlin", name)
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("unknown time zone %.64q, want a name such as Europe/Berlin", name)
	}
	a, _ := windowCaches.LoadOrStore(name, &windowCache{zone: zone})
	return a.(*windowCache), nil
}

// window is a cached Calendar.Window.
func (a *windowCache) window(c Calendar, unix int64) Window {
	last := &a.last[c]
	if w := last.Load(); w != nil && w.Start <= unix && unix < w.End {
		return *w
	}
	w := c.Window(unix, a.zone)
	last.Store(&w)
	return w
}

// month is a cached monthFrom.
func (a *windowCache) month(day uint8, unix int64) Window {
	if w := a.months[day].Load(); w != nil && w.Start <= unix && unix < w.End {
		return *w
	}
	w := monthFrom(int(day), unix, a.zone)
	a.months[day].Store(&w)
	return w
}
