package e2e

import (
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/ring"
)

// long makes the tests of clusters that change as long as clusters do.
var long = flag.Bool("long", false, "roll every node, and let nodes be paused and cut off for longer")

// cluster starts so many daemons, n1 and so on, and returns when all agree.
func cluster(t *testing.T, size int, args ...string) []*daemon {
	t.Helper()
	return command{}.cluster(t, size, args...)
}

func (c command) cluster(t *testing.T, size int, args ...string) []*daemon {
	t.Helper()
	var all []*daemon
	for i := range size {
		own := append([]string{"--name", fmt.Sprint("n", i+1)}, args...)
		if i > 0 {
			own = append(own, "--join", all[0].gossip)
		}
		all = append(all, c.start(t, own...))
	}
	agreed(t, all...)
	return all
}

// agreed waits until these daemons are a whole cluster: their lists of members have them and nobody else, they are
// connected to each other, and each decides for as many partitions as placement gives it. It returns how long that took.
func agreed(t *testing.T, all ...*daemon) time.Duration {
	t.Helper()
	begun := time.Now()
	client := newWeb(t)
	var seen []string
	defer func() {
		if t.Failed() {
			t.Logf("last seen: %q", seen)
		}
	}()
	var want map[string]int
	waitEvery(t, 100*time.Millisecond, fmt.Sprintf("%d daemons to be a whole cluster", len(all)), func() bool {
		whole := true
		seen = seen[:0]
		var epoch float64
		for i, d := range all {
			m := client.metrics(t, d)
			if want == nil {
				want = placed(t, int(m["drossel_ring_partitions"]), all)
			}
			if i == 0 {
				epoch = m["drossel_ring_epoch"]
			}
			seen = append(seen, fmt.Sprintf("%s: %v members, %v links, %v partitions of %d, epoch %x", d.name,
				m["drossel_ring_members"], m["drossel_links_up"], m["drossel_ring_partitions_owned"], want[d.name],
				int(m["drossel_ring_epoch"])))
			if int(m["drossel_ring_members"]) != len(all) || int(m["drossel_links_up"]) != len(all)-1 ||
				int(m["drossel_ring_partitions_owned"]) != want[d.name] || m["drossel_ring_epoch"] != epoch {
				whole = false
			}
		}
		return whole
	})
	return time.Since(begun)
}

// placed returns how many partitions each daemon should have.
func placed(t *testing.T, partitions int, all []*daemon) map[string]int {
	t.Helper()
	b, err := ring.NewBuilder(ring.Params{Partitions: partitions})
	if err != nil {
		t.Fatal(err)
	}
	var members []ring.Member
	for _, d := range all {
		members = append(members, ring.Member{ID: d.name, State: ring.Active})
	}
	r, err := b.Place(members)
	if err != nil {
		t.Fatal(err)
	}
	of := make(map[string]int)
	for i, n := range r.Counts() {
		of[r.Members()[i].ID] = n
	}
	return of
}

// takesLong skips a test unless it was asked for: whole clusters that are grown, rolled and cut for a minute or so. The
// simulation shows the same in the quick suite.
func takesLong(t *testing.T) {
	t.Helper()
	if !*long {
		t.Skip("run with -long")
	}
}

const (
	keyCount = 30
	burst    = 10 // of the policy api, which gives back none within a test
	attempts = 12 // for each key
)

// patient makes a daemon wait for others whatever else the machine does, so that no check is decided by rule for that.
var patient = []string{"--deadline", "20s"}

// tally is what keys got.
type tally struct {
	admitted map[string]int
	deciders map[string]bool
	degraded int
}

func newTally() *tally {
	return &tally{admitted: make(map[string]int), deciders: make(map[string]bool)}
}

func (c *tally) add(key string, allowed, degraded bool, node string) {
	if allowed {
		c.admitted[key]++
	}
	if degraded {
		c.degraded++
	}
	c.deciders[node] = true
}

// exact fails the test unless each key got its burst, and all nodes had a part in it.
func (c *tally) exact(t *testing.T, nodes int) {
	t.Helper()
	if len(c.admitted) != keyCount {
		t.Errorf("%d keys got something, want %d", len(c.admitted), keyCount)
	}
	for key, n := range c.admitted {
		if n != burst {
			t.Errorf("key %s: %d of %d admitted, want exactly %d", key, n, attempts, burst)
		}
	}
	if c.degraded > 0 {
		t.Errorf("%d checks were decided by a failure rule, and nothing failed", c.degraded)
	}
	if len(c.deciders) != nodes {
		t.Errorf("decided by %q, want all %d nodes", slices.Sorted(maps.Keys(c.deciders)), nodes)
	}
}

// each calls f with every key in every round, and with the number of the node that is to be asked: another each time.
func each(prefix string, f func(key string, node int)) {
	for round := range attempts {
		for k := range keyCount {
			f(fmt.Sprint(prefix, k), (round+k)%3)
		}
	}
}

// awaitText waits until /readyz of a daemon says all the parts. The daemon is ready all the while.
func awaitText(t *testing.T, client *web, d *daemon, parts ...string) {
	t.Helper()
	waitFor(t, "/readyz to say "+strings.Join(parts, ", "), func() bool {
		status, text := client.get(t, d, "/readyz")
		if status != http.StatusOK {
			t.Fatalf("/readyz of %s: %d %s", d.name, status, text)
		}
		return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
	})
}

// stopAll stops daemons gracefully, one after the other.
func stopAll(t *testing.T, daemons ...*daemon) {
	t.Helper()
	for _, d := range daemons {
		if code, _ := d.terminate(t); code != 0 {
			t.Errorf("%s: exit code %d after SIGTERM, want 0", d.name, code)
		}
	}
}
