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

// Outcome says what came of trying an address.
type Outcome string

// The outcomes there are.
const (
	Answered        Outcome = "answered"
	Unresolved      Outcome = "unresolved"       // the name has no address
	Unreachable     Outcome = "unreachable"      // nothing answers over TCP
	Refused         Outcome = "refused"          // it hangs up, as a node of another label or secret does
	OtherParameters Outcome = "other parameters" // it has another Config.Fingerprint
	NoUDP           Outcome = "no UDP"           // it answers over TCP only
)

// Answer is what came of trying one address.
type Answer struct {
	// Name is the seed as it is configured, or the ID of the member.
	Name    string  `json:"name"`
	Addr    string  `json:"addr,omitempty"`
	Outcome Outcome `json:"outcome"`
	// Detail is the error, or with OtherParameters the fingerprint of the other side.
	Detail string `json:"detail,omitempty"`
}

// located is a member with its addresses.
type located struct {
	ID     string
	Gossip netip.AddrPort
	Peer   string
}

// Survey says which seeds and members a node can gossip with. Its own addresses are left out.
type Survey struct {
	// Seeds has up to eight addresses of each seed, tried over TCP.
	Seeds []Answer `json:"seeds,omitempty"`
	// Members are tried over TCP and UDP: the eight that follow the node in the order of IDs. If all nodes do so, each is tried.
	Members []Answer `json:"members,omitempty"`

	// Only SurveyBeforeStart sets the rest. Peers are the peer ports of Members. Running says that a node of the cluster answers at Config.Bind.
	// Namesake is the address of another node with the same ID.
	Peers    []Answer `json:"peers,omitempty"`
	Running  bool     `json:"running,omitempty"`
	Namesake string   `json:"namesake,omitempty"`
}

const (
	surveyWidth = 8
	// surveyStep bounds a lookup or a connection.
	surveyStep = 2 * time.Second
)

// Survey tries the seeds and the members. It changes no list of members, and takes about 4 s if nothing answers.
func (g *Gossip) Survey(ctx context.Context) (s Survey) {
	cfg := g.cfg
	if g.keyring != nil {
		cfg.Keys = g.keyring.GetKeys()
	}
	var both sync.WaitGroup
	both.Go(func() { s.Seeds, _ = visitSeeds(ctx, cfg, g.seeds, g.names, g.own) })
	s.Members = visitMembers(ctx, cfg, following(cfg.Self.ID, g.roster.known()))
	both.Wait()
	return s
}

// SurveyBeforeStart tries the seeds of a node that need not run, and the members that they name. It does not join them, and does not open
// Config.Bind. If cfg is wrong, the error wraps ErrConfig.
func SurveyBeforeStart(ctx context.Context, cfg Config) (s Survey, err error) {
	ends, err := cfg.parse()
	if err != nil {
		return s, err
	}
	self, err := newOwn(ends.bind, netip.AddrPortFrom(ends.advertise.Addr(), cmp.Or(ends.advertise.Port(), ends.bind.Port())))
	if err != nil {
		return s, err
	}
	var known []located
	s.Seeds, known = visitSeeds(ctx, cfg, ends.seeds, net.DefaultResolver, self)
	known = slices.DeleteFunc(known, func(k located) bool { return self.is(k.Gossip) })
	if i := slices.IndexFunc(known, func(k located) bool { return k.ID == cfg.Self.ID }); i >= 0 {
		s.Namesake = known[i].Gossip.String()
	}
	known = following(cfg.Self.ID, known)
	var all sync.WaitGroup
	all.Go(func() { s.Running = isRunning(ctx, cfg, ends.bind) })
	all.Go(func() { s.Peers = dialPeers(ctx, known) })
	s.Members = visitMembers(ctx, cfg, known)
	all.Wait()
	return s, nil
}

func isRunning(ctx context.Context, cfg Config, bind netip.AddrPort) bool {
	if bind.Port() == 0 {
		return false
	}
	if bind.Addr().IsUnspecified() {
		bind = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), bind.Port())
	}
	a, _ := visit(ctx, cfg, bind, false)
	return a.Outcome == Answered
}

// visitSeeds returns the answers, sorted, and the longest list of members that a seed has.
func visitSeeds(ctx context.Context, cfg Config, seeds []seed, names resolver, self own) (answers []Answer, known []located) {
	var mu sync.Mutex // guards the results
	var all sync.WaitGroup
	for _, s := range seeds {
		add := func(a Answer, members []located) {
			mu.Lock()
			defer mu.Unlock()
			a.Name = s.text
			if answers = append(answers, a); len(members) > len(known) {
				known = members
			}
		}
		all.Go(func() {
			lookup, cancel := context.WithTimeout(ctx, surveyStep)
			defer cancel()
			addrs, err := s.resolve(lookup, names)
			if err != nil {
				add(Answer{Outcome: Unresolved, Detail: cause(err).Error()}, nil)
			}
			addrs = slices.DeleteFunc(addrs, self.is)
			for _, addr := range addrs[:min(len(addrs), surveyWidth)] {
				all.Go(func() { add(visit(ctx, cfg, addr, false)) })
			}
		})
	}
	all.Wait()
	slices.SortFunc(answers, func(a, b Answer) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Addr, b.Addr)) })
	return answers, known
}

// following returns the members that come after an ID, going on with the first after the last.
func following(id string, known []located) []located {
	slices.SortFunc(known, func(a, b located) int { return cmp.Compare(a.ID, b.ID) })
	at, _ := slices.BinarySearchFunc(known, id, func(k located, id string) int { return cmp.Compare(k.ID, id) })
	return slices.Concat(known[at:], known[:at])[:min(len(known), surveyWidth)]
}

func visitMembers(ctx context.Context, cfg Config, known []located) []Answer {
	return tryEach(known, func(k located) Answer {
		a, _ := visit(ctx, cfg, k.Gossip, true)
		return a
	})
}

func dialPeers(ctx context.Context, known []located) []Answer {
	return tryEach(known, func(k located) Answer {
		conn, err := (&net.Dialer{Timeout: surveyStep}).DialContext(ctx, "tcp", k.Peer)
		if err != nil {
			return Answer{Addr: k.Peer, Outcome: Unreachable, Detail: err.Error()}
		}
		conn.Close()
		return Answer{Addr: k.Peer, Outcome: Answered}
	})
}

// tryEach tries all members at once.
func tryEach(known []located, try func(located) Answer) []Answer {
	answers := make([]Answer, len(known))
	var all sync.WaitGroup
	for i, k := range known {
		all.Go(func() {
			answers[i] = try(k)
			answers[i].Name = k.ID
		})
	}
	all.Wait()
	return answers
}

func addressOf(node *memberlist.Node) netip.AddrPort {
	ip, _ := netip.AddrFromSlice(node.Addr) // an invalid one can't be visited, which is reported then
	return netip.AddrPortFrom(ip.Unmap(), node.Port)
}
