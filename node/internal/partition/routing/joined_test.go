package routing

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/ring/gossip"
)

// failingSeeds is a membership that finds nobody.
type failingSeeds struct {
	fakeMembership
	err atomic.Pointer[error]
}

func (m *failingSeeds) Join(context.Context) (int, error) { return 0, *m.err.Load() }

func TestJoined(t *testing.T) {
	refused := errors.Join(fmt.Errorf("seed b: %w", gossip.ErrRefused))
	unknown := errors.New("no such host")
	for _, c := range []struct {
		name, seed string
		expect     int
		err        error
		want       string // "" if the node joins
	}{
		{"the only address of its name", "dns:///nodes:1", 0, nil, ""},
		{"no DNS yet", "dns:///nodes:1", 0, unknown, "cannot be resolved"},
		{"another secret", "b:1", 0, refused, "has not found any other node"},
		{"told to begin alone", "dns:///nodes:1", 1, unknown, ""},
		{"alone beside a cluster that refuses it", "b:1", 1, refused, "without its seeds"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newDynamicRouter(t, c.expect, c.seed)
			r.cfg.Expect = c.expect
			m := &failingSeeds{fakeMembership: fakeMembership{members: []ring.Member{active("a")}}}
			m.err.Store(&c.err)
			r.Join(t.Context(), m)
			r.cl.StartTasks()
			time.Sleep(2 * joinTimeout)
			if c.want != "" {
				if err := r.Joined(); err == nil || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%s: %v, want %q", c.name, err, c.want)
				}
				m.err.Store(new(error))
				time.Sleep(joinTimeout)
			}
			m.err.Store(&refused) // nobody has asked since it joined
			time.Sleep(joinTimeout)
			if err := r.Joined(); err != nil {
				t.Errorf("%s: after joining: %v", c.name, err)
			}
		})
	}
}

func TestSplinters(t *testing.T) {
	refused, other, down := gossip.ErrRefused, gossip.ErrParameters, errors.New("timeout")
	for _, c := range []struct {
		name, seed string
		members    int
		seeds      error
		want       bool
	}{
		{"two bad pods beside three good ones", "dns:///nodes:1", 2, errors.Join(refused, other, refused), true},
		{"two good pods beside a bad one", "dns:///nodes:1", 2, errors.Join(refused, down, down), false},
		{"recovered alone behind a firewall", "dns:///nodes:1", 1, errors.Join(down, down), true},
		{"the last of three machines", "b:1", 1, errors.Join(down, down), false},
	} {
		if got := (&Router{cfg: Config{Seeds: []string{c.seed}}}).isSplinter(c.members, c.seeds); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}
