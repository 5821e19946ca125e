package gossip

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Outcome is the result of probing an address.
type Outcome string

// The possible outcomes.
const (
	Answered        Outcome = "answered"
	Unresolved      Outcome = "unresolved"       // the name has no address
	Unreachable     Outcome = "unreachable"      // nothing answers over TCP
	Refused         Outcome = "refused"          // it closes the connection: its label or secret differs
	OtherParameters Outcome = "other parameters" // its Config.Fingerprint differs
	NoUDP           Outcome = "no UDP"           // it answers over TCP only
)

// An Answer is the result of probing one address.
type Answer struct {
	// Name is the seed as configured, or the ID of the member.
	Name    string  `json:"name"`
	Addr    string  `json:"addr,omitempty"`
	Outcome Outcome `json:"outcome"`
	// Detail is the error or, for OtherParameters, the other node's fingerprint.
	Detail string `json:"detail,omitempty"`
}

// memberAddrs has the addresses of a member.
type memberAddrs struct {
	ID     string
	Gossip netip.AddrPort
	Peer   string
}

// A Survey reports which seeds and members a node can gossip with. It omits the node's own
// addresses.
type Survey struct {
	// Seeds has the results for up to eight addresses of each seed, probed over TCP.
	Seeds []Answer `json:"seeds,omitempty"`
	// Members has the results for the eight members that follow this node in the order of IDs,
	// probed over TCP and UDP. If every node runs a survey, every member is probed.
	Members []Answer `json:"members,omitempty"`

	// Only SurveyBeforeStart sets the remaining fields. Peers has the results for the peer ports of
	// Members. Running is set if a node of the cluster answers at Config.Bind. Namesake is the
	// address of another node with the same ID.
	Peers    []Answer `json:"peers,omitempty"`
	Running  bool     `json:"running,omitempty"`
	Namesake string   `json:"namesake,omitempty"`
}

const (
	// maxProbes limits the probed members, and the probed addresses of each seed.
	maxProbes = 8
	// probeTimeout limits a DNS lookup or a connection attempt.
	probeTimeout = 2 * time.Second
)

// Survey probes the seeds and the members, without changing any member list. It takes about 4 s if
// nothing answers.
func (g *Gossip) Survey(ctx context.Context) (s Survey) {
	cfg := g.probeConfig()
	var wg sync.WaitGroup
	wg.Go(func() { s.Seeds, _ = probeSeeds(ctx, cfg, g.seeds, g.resolver, g.self) })
	s.Members = probeMembers(ctx, cfg, following(cfg.Self.ID, g.roster.locations()))
	wg.Wait()
	return s
}

// probeConfig returns this node's Config with its current keys.
func (g *Gossip) probeConfig() Config {
	cfg := g.cfg
	if g.keyring != nil {
		cfg.Keys = g.keyring.GetKeys()
	}
	return cfg
}

// SurveyBeforeStart probes the seeds of a node that need not be running, and the members that they
// report. It does not join them, and does not listen on Config.Bind. If cfg is invalid, the error
// wraps ErrConfig.
func SurveyBeforeStart(ctx context.Context, cfg Config) (s Survey, err error) {
	addrs, err := cfg.parse()
	if err != nil {
		return s, err
	}
	advertised := netip.AddrPortFrom(addrs.advertise.Addr(), cmp.Or(addrs.advertise.Port(), addrs.bind.Port()))
	self, err := newSelfAddrs(addrs.bind, advertised)
	if err != nil {
		return s, err
	}
	var known []memberAddrs
	s.Seeds, known = probeSeeds(ctx, cfg, addrs.seeds, net.DefaultResolver, self)
	known = slices.DeleteFunc(known, func(k memberAddrs) bool { return self.contains(k.Gossip) })
	if i := slices.IndexFunc(known, func(k memberAddrs) bool { return k.ID == cfg.Self.ID }); i >= 0 {
		s.Namesake = known[i].Gossip.String()
	}
	known = following(cfg.Self.ID, known)
	var wg sync.WaitGroup
	wg.Go(func() { s.Running = isRunning(ctx, cfg, addrs.bind) })
	wg.Go(func() { s.Peers = dialPeers(ctx, known) })
	s.Members = probeMembers(ctx, cfg, known)
	wg.Wait()
	return s, nil
}

// isRunning reports whether a node of the cluster answers at the bind address.
func isRunning(ctx context.Context, cfg Config, bind netip.AddrPort) bool {
	if bind.Port() == 0 {
		return false
	}
	if bind.Addr().IsUnspecified() {
		bind = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), bind.Port())
	}
	a, _ := probe(ctx, cfg, bind, false)
	return a.Outcome == Answered
}

// probeSeeds returns the sorted results for all seeds, and the longest member list that a seed
// reported.
func probeSeeds(
	ctx context.Context, cfg Config, seeds []seed, dns resolver, self selfAddrs,
) (answers []Answer, known []memberAddrs) {
	var mu sync.Mutex // guards the results
	var wg sync.WaitGroup
	for _, s := range seeds {
		add := func(a Answer, members []memberAddrs) {
			mu.Lock()
			defer mu.Unlock()
			a.Name = s.text
			answers = append(answers, a)
			if len(members) > len(known) {
				known = members
			}
		}
		wg.Go(func() {
			lookup, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			addrs, err := s.resolve(lookup, dns)
			if err != nil {
				add(Answer{Outcome: Unresolved, Detail: cause(err).Error()}, nil)
			}
			addrs = slices.DeleteFunc(addrs, self.contains)
			for _, addr := range addrs[:min(len(addrs), maxProbes)] {
				wg.Go(func() { add(probe(ctx, cfg, addr, false)) })
			}
		})
	}
	wg.Wait()
	slices.SortFunc(answers, func(a, b Answer) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Addr, b.Addr))
	})
	return answers, known
}

// following returns up to maxProbes members that follow id in sorted order, wrapping around.
func following(id string, known []memberAddrs) []memberAddrs {
	slices.SortFunc(known, func(a, b memberAddrs) int { return cmp.Compare(a.ID, b.ID) })
	i, _ := slices.BinarySearchFunc(known, id, func(k memberAddrs, id string) int { return cmp.Compare(k.ID, id) })
	return slices.Concat(known[i:], known[:i])[:min(len(known), maxProbes)]
}

func probeMembers(ctx context.Context, cfg Config, known []memberAddrs) []Answer {
	return tryEach(known, func(k memberAddrs) Answer {
		a, _ := probe(ctx, cfg, k.Gossip, true)
		return a
	})
}

func dialPeers(ctx context.Context, known []memberAddrs) []Answer {
	return tryEach(known, func(k memberAddrs) Answer {
		conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", k.Peer)
		if err != nil {
			return Answer{Addr: k.Peer, Outcome: Unreachable, Detail: err.Error()}
		}
		conn.Close()
		return Answer{Addr: k.Peer, Outcome: Answered}
	})
}

// tryEach calls try for all members concurrently.
func tryEach(known []memberAddrs, try func(memberAddrs) Answer) []Answer {
	answers := make([]Answer, len(known))
	var wg sync.WaitGroup
	for i, k := range known {
		wg.Go(func() {
			answers[i] = try(k)
			answers[i].Name = k.ID
		})
	}
	wg.Wait()
	return answers
}

func addressOf(node *memberlist.Node) netip.AddrPort {
	ip, _ := netip.AddrFromSlice(node.Addr) // an invalid address is reported when its probe fails
	return netip.AddrPortFrom(ip.Unmap(), node.Port)
}
