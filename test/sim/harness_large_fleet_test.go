package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/transport/peer/mem"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// A largeFleet is a deployment whose bookkeeping is cheap enough for a thousand instances. They have the
// settings of the guide, three zones and a seed in clusterDNS.
//
// Gossip is a model: each instance learns of a change after 0.1 to
// 0.6 s, and of a crash after the time that memberlist needs at that size.
type largeFleet struct {
	t         testing.TB
	began     time.Time
	network   *mem.Network
	policies  *policy.Set
	adjust    func(*node.Config)
	handshake time.Duration // how long a dial takes
	pending   sync.WaitGroup

	mu        sync.Mutex  // guards the fields below, and those of instances
	dice      *rand.Rand  // shared by goroutines, so its draws depend on scheduling
	births    *rand.Rand  // for names and boot times, which determine how many owners a rollout stops together
	names     []string    // for the next instances
	all       []*instance // oldest first
	byAddr    map[string]*instance
	serving   []*instance      // those that get load
	rosters   [3][]ring.Member // what gossip knows: of all, and on each side of a partition; nil if outdated
	apart     bool             // the network is partitioned
	seenApart bool             // gossip has noticed that
	healed    chan struct{}
	dialed    map[[2]string]bool
	killedAt  []time.Time
}

type instance struct {
	*node.Node
	fleet             *largeFleet
	name, zone, build string
	addr              netip.AddrPort
	record            ring.Member
	side              int // 1 or 2
	created, deleted  time.Time
	gossips           bool // gossip knows it
	started, stopping bool
	ended, notifying  bool
	known             []ring.Member
	changes           chan struct{}

	joined    atomic.Bool  // it has reached a seed
	lookups   atomic.Int64 // of the seed
	frames    atomic.Int64 // sent
	links     atomic.Int64 // open connections in either direction
	callBytes atomic.Int64 // sent
	votedAt   atomic.Int64 // when it last sent an ownership message, since the fleet began
}

func newLargeFleet(t testing.TB, seed uint64, policies *policy.Set) *largeFleet {
	f := &largeFleet{
		t: t, began: time.Now(), policies: policies,
		dice: rand.New(rand.NewPCG(seed, 32)), births: rand.New(rand.NewPCG(seed, 31)),
		byAddr: make(map[string]*instance), dialed: make(map[[2]string]bool),
	}
	f.network = &mem.Network{
		After: func(d time.Duration, do func()) { time.AfterFunc(d, do) },
		Delay: func(from, to string) time.Duration {
			return time.Duration(1+(from[len(from)-6]+to[len(to)-6])%4) * 250 * time.Microsecond // by the ends of the IPs
		},
	}
	return f
}

func (f *largeFleet) where(is func(*instance) bool) (found []*instance) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, in := range f.all {
		if is(in) {
			found = append(found, in)
		}
	}
	return found
}

func (f *largeFleet) running() []*instance {
	return f.where(func(in *instance) bool { return in.started && !in.stopping })
}

// create adds an instance, whose process starts after boot and up to a quarter more.
func (f *largeFleet) create(build string, boot time.Duration) *instance {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := len(f.all)
	in := &instance{
		fleet: f, name: f.nameLocked(build), build: build, side: 1,
		zone: f.smallestZoneLocked(), created: time.Now(), changes: make(chan struct{}, 1),
		addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, byte((i + 1) >> 8), byte(i + 1)}), 7946),
	}
	f.all, f.byAddr[in.addr.String()] = append(f.all, in), in
	boot += time.Duration(f.births.Int64N(int64(boot/4) + 1))
	f.pending.Go(func() {
		time.Sleep(boot)
		f.start(in)
	})
	return in
}

func (f *largeFleet) nameLocked(build string) string {
	if i := len(f.all); i < len(f.names) {
		return f.names[i]
	}
	return fmt.Sprintf("web-%s-%010x", build, f.births.Int64N(1<<40))
}

// seatFirst names the first n instances at random, but starts those with the best claim to a seat first. The
// fleet is the same in the end, and takes a fraction of the time to set up.
func (f *largeFleet) seatFirst(n int) {
	var names []string
	for range n {
		names = append(names, f.nameLocked("0"))
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(xxhash.Sum64String(a), xxhash.Sum64String(b)) })
	f.names = names
}

// smallestZoneLocked returns the zone in which a scheduler would place the next instance.
func (f *largeFleet) smallestZoneLocked() string {
	sizes := make(map[string]int)
	for _, in := range f.all {
		if !in.stopping {
			sizes[in.zone]++
		}
	}
	return slices.MinFunc([]string{"a", "b", "c"}, func(a, b string) int { return sizes[a] - sizes[b] })
}

func (f *largeFleet) start(in *instance) {
	cfg := node.Config{
		Name: in.name, Zone: in.zone, Build: in.build, Policies: f.policies,
		Gossip: in.addr.String(), Join: []string{"dns:///web.test:7946"}, JoinTimeout: guideJoinTimeout,
		Connect: func(own protocol.Hello, secret []byte) (node.Network, node.Membership) {
			f.mu.Lock()
			in.record = ring.Member{ID: own.ID, Boot: own.Boot, Peer: in.addr.String(), State: ring.Joining}
			f.mu.Unlock()
			return instanceNetwork{f.network.Node(in.addr.String(), own, secret), in}, instanceGossip{in}
		},
	}
	if *story {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stdout, nil))
	}
	if f.adjust != nil {
		f.adjust(&cfg)
	}
	began := time.Now()
	n, err := node.New(cfg)
	if err != nil {
		f.t.Error(err)
		return
	}
	f.mu.Lock()
	in.Node = n
	f.mu.Unlock()
	if err := n.Start(context.Background()); err != nil {
		f.t.Error(err)
	}
	for n.Ready() != nil && time.Since(began) < 2*time.Minute {
		time.Sleep(100 * ms)
	}
	if err := n.Ready(); err != nil {
		f.t.Error(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	in.started = true
	f.serving = append(f.serving, in)
}

// stop deletes an instance, which calls Leave if graceful is set.
func (f *largeFleet) stop(in *instance, graceful bool) {
	f.mu.Lock()
	in.stopping = true
	if !graceful {
		f.killedAt = append(f.killedAt, time.Now().Truncate(time.Second))
	}
	f.serving = slices.DeleteFunc(f.serving, func(other *instance) bool { return other == in })
	f.mu.Unlock()
	f.pending.Go(func() {
		time.Sleep(5 * ms) // its last checks are answered
		if graceful {
			ctx, cancel := node.LeaveContext(in.Node, 20*time.Second)
			defer cancel()
			if err := in.Leave(ctx); err != nil {
				f.t.Error(err)
			}
		}
		f.mu.Lock()
		in.ended = true
		f.mu.Unlock()
		in.Close()
		f.mu.Lock()
		defer f.mu.Unlock()
		in.deleted = time.Now()
		in.Node = nil
		in.known = nil
	})
}

// close kills all instances, and waits for their goroutines.
func (f *largeFleet) close() {
	f.pending.Wait()
	for _, in := range f.running() {
		f.stop(in, false)
	}
	f.pending.Wait()
	synctest.Wait()
}

// gossip makes a change, and lets all instances learn of it.
func (f *largeFleet) gossip(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	f.rosters = [3][]ring.Member{}
	for _, in := range f.all {
		if in.known != nil && !in.ended && !in.notifying {
			in.notifying = true
			time.AfterFunc(time.Duration(1+f.dice.IntN(6))*100*ms, in.learn)
		}
	}
}

func (in *instance) learn() {
	f := in.fleet
	f.mu.Lock()
	defer f.mu.Unlock()
	side := 0
	if f.seenApart {
		side = in.side
	}
	if f.rosters[side] == nil {
		for _, other := range f.all {
			if other.gossips && (side == 0 || other.side == side) {
				f.rosters[side] = append(f.rosters[side], other.record)
			}
		}
		slices.SortFunc(f.rosters[side], func(a, b ring.Member) int { return strings.Compare(a.ID, b.ID) })
	}
	in.known, in.notifying = f.rosters[side], false
	select {
	case in.changes <- struct{}{}:
	default:
	}
}

// noticeTime is how long memberlist takes to give a node up.
func (f *largeFleet) noticeTime() time.Duration {
	size := float64(len(f.running()))
	return 2*time.Second + time.Duration(max(1.25, math.Log10(size))*float64(4*time.Second))
}

// partition cuts some instances off, and returns the function that heals the network.
func (f *largeFleet) partition(side []*instance) (heal func()) {
	notice := time.AfterFunc(f.noticeTime(), func() { f.gossip(func() { f.seenApart = true }) })
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, in := range f.all {
		in.side = 1
	}
	for _, in := range side {
		in.side = 2
	}
	f.apart, f.healed = true, make(chan struct{})
	var cuts [][2]string
	for way := range f.dialed {
		if f.byAddr[way[0]].side != f.byAddr[way[1]].side {
			cuts = append(cuts, way, [2]string{way[1], way[0]})
		}
	}
	for _, way := range cuts {
		f.network.Cut(way[0], way[1])
	}
	return func() {
		notice.Stop()
		time.AfterFunc(time.Second, func() { f.gossip(func() { f.seenApart = false }) })
		f.mu.Lock()
		defer f.mu.Unlock()
		f.apart = false
		close(f.healed)
		for _, way := range cuts {
			f.network.Heal(way[0], way[1])
		}
	}
}

type instanceGossip struct{ in *instance }

func (g instanceGossip) Members() []ring.Member {
	g.in.fleet.mu.Lock()
	defer g.in.fleet.mu.Unlock()
	if g.in.known == nil {
		return []ring.Member{g.in.record}
	}
	all := g.in.known // shared, unless this instance's own record has changed since
	if i, ok := slices.BinarySearchFunc(all, g.in.name, compareName); ok && all[i] != g.in.record {
		all = slices.Clone(all)
		all[i] = g.in.record
	}
	return all
}

func compareName(m ring.Member, id string) int { return strings.Compare(m.ID, id) }

func (g instanceGossip) Changes() <-chan struct{} { return g.in.changes }

func (g instanceGossip) Join(context.Context) (int, error) {
	f := g.in.fleet
	if len(f.where(func(in *instance) bool { return g.lists(in) && in.Node != nil && !in.ended })) == 0 {
		return 0, errors.New("no listed instance answers")
	}
	if !g.in.joined.Swap(true) {
		f.gossip(func() { g.in.gossips = true })
	}
	g.in.learn()
	return len(g.Members()) - 1, nil
}

func (g instanceGossip) SetState(_ context.Context, s ring.State) error {
	g.in.fleet.gossip(func() { g.in.record.State = s })
	return nil
}

func (g instanceGossip) SetZone(_ context.Context, zone string) error {
	g.in.fleet.gossip(func() { g.in.record.Zone = zone })
	return nil
}

func (g instanceGossip) lists(in *instance) bool {
	return clusterDNS.lists(g.in.addr, in.created, in.deleted)
}

func (g instanceGossip) Leave(context.Context) error {
	g.in.fleet.gossip(func() { g.in.gossips = false })
	return nil
}

func (g instanceGossip) Close() error {
	time.AfterFunc(g.in.fleet.noticeTime(), func() { g.Leave(context.Background()) })
	return nil
}

func (g instanceGossip) Listing(context.Context) (map[netip.AddrPort]string, error) {
	g.in.lookups.Add(1)
	known := g.Members()
	listed := make(map[netip.AddrPort]string)
	for _, other := range g.in.fleet.where(g.lists) {
		listed[other.addr] = ""
		if _, ok := slices.BinarySearchFunc(known, other.name, compareName); ok {
			listed[other.addr] = other.name
		}
	}
	return listed, nil
}

// instanceNetwork counts connections, and the frames of both their ends.
type instanceNetwork struct {
	node.Network
	in *instance
}

func (n instanceNetwork) Dial(ctx context.Context, addr string) (protocol.Peer, error) {
	f := n.in.fleet
	f.mu.Lock()
	to, healed := f.byAddr[addr], f.healed
	cut := f.apart && to.side != n.in.side
	if !cut {
		f.dialed[[2]string{n.in.addr.String(), addr}] = true
	}
	f.mu.Unlock()
	if cut {
		select {
		case <-healed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	select {
	case <-time.After(f.handshake):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	p, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	n.in.links.Add(1)
	to.links.Add(1)
	return &instanceLink{Peer: p, from: n.in, to: to}, nil
}

type instanceLink struct {
	protocol.Peer
	from, to *instance
	closed   atomic.Bool
}

func (l *instanceLink) Checks() protocol.Stream { return linkStream{l.Peer.Checks(), l, checkFrames} }
func (l *instanceLink) Bulk() protocol.Stream   { return linkStream{l.Peer.Bulk(), l, callFrames} }

func (l *instanceLink) Close() error {
	if !l.closed.Swap(true) {
		l.from.links.Add(-1)
		l.to.links.Add(-1)
	}
	return l.Peer.Close()
}

type linkStream struct {
	protocol.Stream
	link *instanceLink
	kind int
}

func (s linkStream) Send(frame []byte) error {
	s.link.from.sent(s.kind, frame)
	return s.Stream.Send(frame)
}

func (s linkStream) Recv() ([]byte, error) {
	frame, err := s.Stream.Recv()
	if err == nil {
		s.link.to.sent(s.kind, frame)
	}
	return frame, err
}

func (in *instance) sent(kind int, frame []byte) {
	if kind == checkFrames && (protocol.IsOwnership(frame) || protocol.IsBundle(frame)) {
		in.votedAt.Store(int64(time.Since(in.fleet.began)))
	}
	in.frames.Add(1)
	if kind == callFrames {
		in.callBytes.Add(int64(len(frame)))
	}
}
