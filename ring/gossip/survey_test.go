package gossip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func outcomes(answers []Answer) string {
	var all []string
	for _, a := range answers {
		all = append(all, string(a.Outcome))
	}
	return strings.Join(all, ", ")
}

func TestSurveyBeforeStart(t *testing.T) {
	machine.Sweep(t)
	cfg, log := config("a", 1)
	cfg.Key, cfg.Self.Peer = key('k'), "127.0.0.1:0" // no socket has that port
	a := run(t, cfg)
	for _, c := range []struct {
		name   string
		change func(*Config)
		want   string // seeds, members, peers, running, namesake
	}{
		{"fits", func(*Config) {}, "answered|answered|unreachable|false|"},
		{"label", func(c *Config) { c.Label = "other" }, "refused|||false|"},
		{"key", func(c *Config) { c.Key = key('x') }, "refused|||false|"},
		{"no key", func(c *Config) { c.Key = nil }, "refused|||false|"},
		{"ring", func(c *Config) { c.Fingerprint = "other" }, "other parameters|||false|"},
		{"name", func(c *Config) { c.Self.ID = "a" }, "answered|answered|unreachable|false|" + a.Addr()},
		{"itself", func(c *Config) { c.Self.ID, c.Bind = "a", a.Addr() }, "|||true|"},
	} {
		cfg, _ := config("visitor", 2, a.Addr())
		cfg.Key = key('k')
		c.change(&cfg)
		s, err := SurveyBeforeStart(t.Context(), cfg)
		if got := fmt.Sprintf("%s|%s|%s|%v|%s", outcomes(s.Seeds), outcomes(s.Members), outcomes(s.Peers), s.Running, s.Namesake); got != c.want || err != nil {
			t.Errorf("%s: %+v, %v, want %s", c.name, s, err, c.want)
		}
	}
	a.Close()
	if got := view(a); !slices.Equal(got, []string{"a/1 joining"}) || strings.Contains(log.String(), "visitor") {
		t.Errorf("the visited node has heard of a new member: %v\n%s", got, log)
	}
}

func TestSurvey(t *testing.T) {
	cfg, _ := config("a", 1)
	cfg.Key = key('k')
	a := run(t, cfg)
	cfg, _ = config("b", 1, a.Addr())
	cfg.Key = key('k')
	b := runWith(t, cfg, testHooks{tune: brisk, resolver: &book{err: errors.New("no such host")}})
	join(t, b, 1)
	b.seeds = append(b.seeds, seed{text: "gone.test:7946", host: "gone.test", port: 7946})
	for _, g := range []*Gossip{a, b} { // a survey goes by the keys of now
		if err := g.SetKeys([][]byte{key('n')}); err != nil {
			t.Fatal(err)
		}
	}
	s := b.Survey(t.Context())
	if outcomes(s.Seeds) != "answered, unresolved" || !slices.Equal(s.Members, []Answer{{Name: "a", Addr: a.Addr(), Outcome: Answered}}) {
		t.Errorf("%+v", s)
	}
}

// TestFollowing: however large a cluster is, each member is tried by eight others.
func TestFollowing(t *testing.T) {
	var all []memberAddrs
	for i := range 50 {
		all = append(all, memberAddrs{ID: fmt.Sprint("n", i)})
	}
	tried := make(map[string]int)
	for i, self := range all {
		for _, other := range following(self.ID, slices.Concat(all[:i], all[i+1:])) {
			tried[other.ID]++
		}
	}
	for _, m := range all {
		if tried[m.ID] != maxProbes {
			t.Errorf("%s is tried by %d", m.ID, tried[m.ID])
		}
	}
}
