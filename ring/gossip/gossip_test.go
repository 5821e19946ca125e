package gossip

import (
	"context"
	"errors"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/drossel-dev/drossel/ring"
)

func TestNodesMeet(t *testing.T) {
	cfg, _ := config("a", 1)
	a := run(t, cfg)
	await(t, a, "a/1 joining")
	cfg, _ = config("b", 0xbee, a.Addr())
	b := run(t, cfg)
	join(t, b, 1)
	for _, g := range []*Gossip{a, b} {
		await(t, g, "a/1 joining", "b/bee joining")
	}
	cfg, _ = config("c", 3, a.Addr(), b.Addr())
	c := run(t, cfg)
	join(t, c, 2)
	for _, g := range []*Gossip{a, b, c} {
		await(t, g, "a/1 joining", "b/bee joining", "c/3 joining")
	}
	if got := b.Members()[2]; got != (ring.Member{ID: "c", Boot: 3, Peer: "c.test:7947", State: ring.Joining}) {
		t.Errorf("b knows c as %+v", got)
	}
	b.Members()[0].ID = "changed"
	await(t, b, "a/1 joining", "b/bee joining", "c/3 joining")
}

// As an embedder starts it: the timing and the name server that a cluster has, and no log.
func TestStart(t *testing.T) {
	var nodes []*Gossip
	for _, id := range []string{"a", "b"} {
		cfg, _ := config(id, 1)
		cfg.Logger = nil
		for _, g := range nodes {
			cfg.Seeds = append(cfg.Seeds, g.Addr())
		}
		g, err := Start(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer g.Close()
		nodes = append(nodes, g)
	}
	join(t, nodes[1], 1)
	for _, g := range nodes {
		await(t, g, "a/1 joining", "b/1 joining")
	}
}

func TestStateReachesTheOthers(t *testing.T) {
	cfg, _ := config("a", 1)
	a := run(t, cfg)
	if err := a.SetState(t.Context(), ring.Active); err != nil { // nobody to tell
		t.Fatal(err)
	}
	await(t, a, "a/1 active")
	cfg, _ = config("b", 1, a.Addr())
	b := run(t, cfg)
	join(t, b, 1)
	await(t, b, "a/1 active", "b/1 joining")
	for _, state := range []ring.State{ring.Active, ring.Leaving} {
		if err := b.SetState(t.Context(), state); err != nil {
			t.Fatal(err)
		}
		await(t, a, "a/1 active", "b/1 "+state.String())
	}
	for _, state := range []ring.State{0, 4} {
		if err := b.SetState(t.Context(), state); !errors.Is(err, ErrConfig) {
			t.Errorf("SetState(%d) = %v, want ErrConfig", state, err)
		}
	}
}

func TestLeaveIsSeen(t *testing.T) {
	cfg, _ := config("a", 1)
	a := run(t, cfg)
	cfg, _ = config("b", 1, a.Addr())
	b := run(t, cfg)
	join(t, b, 1)
	await(t, a, "a/1 joining", "b/1 joining")
	if err := b.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	await(t, a, "a/1 joining")
	if _, err := b.Join(t.Context()); !errors.Is(err, ErrClosed) {
		t.Errorf("Join after Leave: %v, want ErrClosed", err)
	}
	if err := b.SetState(t.Context(), ring.Active); !errors.Is(err, ErrClosed) {
		t.Errorf("SetState after Leave: %v, want ErrClosed", err)
	}
	if err := b.Leave(t.Context()); err != nil {
		t.Errorf("a second Leave: %v", err)
	}
}

// besideLastMember returns a node that sends no packets by itself, so that its broadcasts stay pending, and the
// only other member.
func besideLastMember(t *testing.T) (quiet *Gossip, log *record, last *Gossip) {
	cfg, log := config("a", 1)
	quiet = runWith(t, cfg, testHooks{tune: func(conf *memberlist.Config) {
		conf.GossipInterval = 0
		conf.ProbeInterval = time.Hour
	}})
	cfg, _ = config("b", 1, quiet.Addr())
	last = runWith(t, cfg, testHooks{tune: func(conf *memberlist.Config) {
		brisk(conf)
		conf.ProbeInterval = time.Hour // an acknowledgement would carry the broadcast
	}})
	join(t, last, 1)
	await(t, quiet, "a/1 joining", "b/1 joining")
	return quiet, log, last
}

func TestSetStateEndsWhenNobodyRemains(t *testing.T) {
	a, _, b := besideLastMember(t)
	published := make(chan error, 1)
	go func() { published <- a.SetState(t.Context(), ring.Leaving) }()
	await(t, a, "a/1 leaving", "b/1 joining")
	if err := errors.Join(b.Leave(t.Context()), <-published); err != nil {
		t.Error(err)
	}
}

func TestLeaveEndsWhenNobodyRemains(t *testing.T) {
	a, log, b := besideLastMember(t)
	left := make(chan error, 1)
	go func() { left <- a.Leave(t.Context()) }()
	for a.list.NumMembers() > 1 { // until the announcement is pending
		runtime.Gosched()
	}
	if err := errors.Join(b.Leave(t.Context()), <-left, a.Close()); err != nil {
		t.Error(err)
	}
	if log.holds([]string{"may not have been notified"}) {
		t.Errorf("Leave has waited for its timeout:\n%s", log)
	}
}

// TestLeaveReachesMemberThatRemains closes each node at once, and has no probes that would notice that.
func TestLeaveReachesMemberThatRemains(t *testing.T) {
	hooks := testHooks{tune: func(conf *memberlist.Config) {
		brisk(conf)
		conf.ProbeInterval = time.Hour
		conf.PushPullInterval = 0
	}}
	cfg, _ := config("a", 1)
	a := runWith(t, cfg, hooks)
	for _, id := range []string{"b", "c", "d"} {
		cfg, _ := config(id, 1, a.Addr())
		g := runWith(t, cfg, hooks)
		join(t, g, 1)
		await(t, a, "a/1 joining", id+"/1 joining")
		if err := errors.Join(g.Leave(t.Context()), g.Close()); err != nil {
			t.Fatal(err)
		}
		await(t, a, "a/1 joining")
	}
}

func TestLeaveTogether(t *testing.T) {
	cfg, _ := config("a", 1)
	seed := run(t, cfg)
	var all sync.WaitGroup
	nodes := make(map[*Gossip]*record)
	for _, id := range []string{"b", "c", "d", "e"} {
		cfg, log := config(id, 1, seed.Addr())
		g := run(t, cfg)
		join(t, g, 1)
		nodes[g] = log
	}
	all.Go(func() { _ = seed.Leave(t.Context()) })
	for g, log := range nodes {
		all.Go(func() {
			if err := errors.Join(g.SetState(t.Context(), ring.Leaving), g.Leave(t.Context()), g.Close()); err != nil {
				t.Error(err)
			}
			if log.holds([]string{"may not have been notified"}) {
				t.Errorf("Leave has waited for its timeout:\n%s", log)
			}
		})
	}
	all.Wait()
}

func TestUnacknowledgedLeaveIsNoError(t *testing.T) {
	cfg, log := config("a", 1)
	a := run(t, cfg)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// Whether the leave or the end of ctx is seen first is open here; neither is an error.
	if err := a.Leave(ctx); err != nil {
		t.Error(err)
	}
	a.log.close()
	if strings.Contains(log.String(), "level=ERROR") {
		t.Errorf("an error is logged:\n%s", log)
	}
}

func TestCrashIsSeen(t *testing.T) {
	cfg, _ := config("a", 1)
	a := runWith(t, cfg, testHooks{tune: nervous})
	cfg, _ = config("b", 1, a.Addr())
	b := runWith(t, cfg, testHooks{tune: nervous})
	join(t, b, 1)
	await(t, a, "a/1 joining", "b/1 joining")
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	await(t, a, "a/1 joining")
}

// With the probes as they are it takes seconds to find a dead process; the new one is not held up by it.
func TestRestartReplacesAtOnce(t *testing.T) {
	cfg, _ := config("a", 1)
	a := run(t, cfg)
	cfg, _ = config("b", 1, a.Addr())
	b := run(t, cfg)
	join(t, b, 1)
	await(t, a, "a/1 joining", "b/1 joining")
	cfg.Bind = b.Addr()
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.Self.Boot = 2
	again := run(t, cfg)
	join(t, again, 1)
	for _, g := range []*Gossip{a, again} {
		await(t, g, "a/1 joining", "b/2 joining")
	}
	if n := a.list.NumMembers(); n != 3 {
		t.Errorf("memberlist knows %d processes, want 3: the dead one, still unnoticed, is what the test is about", n)
	}
}

func TestTwoProcessesWithOneID(t *testing.T) {
	const text = "two processes use one node id"
	cfg, oldLog := config("a", 1)
	older := run(t, cfg)
	cfg, newLog := config("a", 2, older.Addr())
	newer := run(t, cfg)
	join(t, newer, 1)
	await(t, older, "a/2 joining")
	await(t, newer, "a/2 joining")
	oldLog.await(t, "level=ERROR", text, "id=a", "boot=1", "other_boot=2", newer.Addr())
	if err := newer.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	await(t, older, "a/1 joining")

	cfg, _ = config("a", 1, older.Addr())
	twin := run(t, cfg)
	if _, err := twin.Join(t.Context()); err != nil {
		t.Fatal(err)
	}
	oldLog.await(t, "level=ERROR", text, "other_boot=1", twin.Addr())
	newer.log.close()
	if strings.Contains(newLog.String(), text) {
		t.Errorf("the newer process complains of the older:\n%s", newLog)
	}
}

func TestLeaveAndCloseAreIdempotent(t *testing.T) {
	cfg, _ := config("a", 1)
	a := run(t, cfg)
	var closers sync.WaitGroup
	for range 3 {
		closers.Go(func() {
			if err := a.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	closers.Wait()
	_, joined := a.Join(t.Context())
	for call, err := range map[string]error{
		"Join": joined, "SetState": a.SetState(t.Context(), ring.Active), "Leave": a.Leave(t.Context()),
	} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("%s after Close: %v, want ErrClosed", call, err)
		}
	}
	await(t, a, "a/1 joining")
}

// A call that waits for the network goes on when its context ends, and Close waits for what is left of it.
func TestContextEndsACall(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // accepts, and says nothing
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	cfg, _ := config("a", 1, silent.Addr().String())
	a := run(t, cfg)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	accepted := make(chan net.Conn, 1)
	go func() {
		defer close(accepted)
		if conn, err := silent.Accept(); err == nil {
			accepted <- conn
		}
		cancel()
	}()
	if n, err := a.Join(ctx); n != 0 || !errors.Is(err, context.Canceled) {
		t.Errorf("Join = %d, %v, want context.Canceled", n, err)
	}
	if conn := <-accepted; conn != nil {
		conn.Close() // Close need not wait for the timeout
	}
}
