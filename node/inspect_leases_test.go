package node

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/peer/mem"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// leasedCluster has the policies "hot", of which much is lent, and "few", of which there is soon nothing.
func leasedCluster(t *testing.T) []*Node {
	t.Helper()
	set, err := policy.Parse("test.yaml", []byte(`
version: 1
policies:
  hot: {key: [user], limits: [{rate: 100k/s}, {rate: 1M/min}]}
  few: {key: [user, page], limits: [{rate: 3/h}]}
`))
	if err != nil {
		t.Fatal(err)
	}
	return startCluster(t, new(mem.Network), 3, func(_ int, c *Config) { c.Policies = set })
}

// groupOf returns the group of a key, or nil.
func groupOf(s LeasesStatus, key string) *LeasedGroup {
	for i := range s.Groups {
		if s.Groups[i].Key == key {
			return &s.Groups[i]
		}
	}
	return nil
}

// TestLeases has all nodes ask for one key, and any of them tells who holds what.
func TestLeases(t *testing.T) {
	nodes := leasedCluster(t)
	req := policy.Request{Policy: "hot", Key: "ann"}
	look := req
	look.CheckOnly = true
	owner := check(t, nodes[0], look).Node
	for i, asked := range nodes {
		var s LeasesStatus
		waitFor(t, "both others to hold a lease", func() bool {
			for range 200 {
				for _, n := range nodes {
					check(t, n, req)
				}
			}
			s = asked.Leases(ctx)
			g := groupOf(s, "ann")
			if g == nil {
				return false
			}
			leased := 0
			for _, h := range g.Holders {
				if h.Left != nil && h.Lent > 0 && h.ChecksPerSecond > 0 {
					leased++
				}
			}
			return leased == 2
		})
		g := groupOf(s, "ann")
		lent := int64(0)
		for _, h := range g.Holders {
			lent += h.Lent
			if h.Node == "" || h.Node == owner && h.Left != nil || h.DenySecs != 0 {
				t.Errorf("holder %+v", h)
			}
		}
		if g.Policy != "hot" || g.Owner != owner || len(g.ID) != 32 || g.Burst != 100_000 || g.Lendable != 25_000 ||
			lent != g.Out || g.Out > g.Lendable || g.Renewals < 2 {
			t.Errorf("asked of node %d: %+v, owned by %s", i, g, owner)
		}
		if s.Node != asked.Name() || len(s.Members) != 3 || s.More != 0 {
			t.Errorf("asked of node %d: %+v", i, s)
		}
		for _, m := range s.Members {
			if m.Error != "" || (m.ID == owner) != (m.Hot == 1) || (m.ID == owner) != (m.Purses == 0) {
				t.Errorf("member %+v, and the owner is %s", m, owner)
			}
		}
	}
}

// TestLeasesListDenyLeases checks that an exhausted key is listed for its deny lease, although none of its
// tokens are leased.
func TestLeasesListDenyLeases(t *testing.T) {
	nodes := leasedCluster(t)
	req := policy.Request{Policy: "few", Parts: []string{"ann", "/a|b"}}
	look := req
	look.CheckOnly = true
	owner := check(t, nodes[0], look).Node
	asked := nodes[0]
	if owner == asked.Name() {
		asked = nodes[1]
	}
	var g *LeasedGroup
	waitFor(t, "a deny lease", func() bool {
		for range 100 {
			check(t, asked, req)
		}
		s := nodes[2].Leases(ctx)
		g = groupOf(s, `ann|"/a|b"`)
		return g != nil
	})
	if g.Policy != "few" || g.Owner != owner || g.Out != 0 || len(g.Holders) != 1 {
		t.Fatalf("%+v", g)
	}
	if h := g.Holders[0]; h.Node != asked.Name() || h.DenySecs <= 0 || h.DenySecs > 1 || h.Left != nil || h.Lent != 0 {
		t.Errorf("holder %+v", h)
	}
}

// TestLeasesWithMissingMembers lists the leases of a cluster in which one member is down and another does not
// support the call.
func TestLeasesWithMissingMembers(t *testing.T) {
	machine.Sweep(t)
	nodes := leasedCluster(t)
	if err := nodes[2].Close(); err != nil {
		t.Fatal(err)
	}
	s := nodes[0].Leases(ctx)
	for i, m := range s.Members {
		if (m.Error != "") != (i == 2) {
			t.Errorf("%+v", m)
		}
	}
	if _, err := nodes[0].cl.Answer(protocol.Hello{}, 250, nil); err == nil || !strings.Contains(err.Error(), "older version") {
		t.Errorf("an unknown call is answered with %v", err)
	}
	n, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	if s := n.Leases(ctx); len(s.Members) != 0 {
		t.Errorf("before Start: %+v", s)
	}
}

func asText(t *testing.T, v any) string {
	t.Helper()
	r, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(r)
}
