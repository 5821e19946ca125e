package peers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/table"
	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/transport/peer/mem"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

// other is the node at the other end. It takes frames of checks, and answers them only if answers is set.
type other struct {
	answers bool
	takes   time.Duration // to answer
	frames  chan []byte   // all that is no frame of checks
}

func (o *other) Serve(_ context.Context, _ protocol.Hello, kind protocol.Kind, s protocol.Stream) error {
	var taken uint64
	for {
		frame, err := s.Recv()
		if err != nil {
			return err
		}
		if kind == protocol.Bulk {
			c, err := protocol.DecodeCall(frame)
			if err != nil {
				return err
			}
			for i := range 3 { // a reply in parts
				part := protocol.Reply{Number: c.Number, Body: c.Body, More: i < 2}
				if err := s.Send(protocol.AppendReply(nil, part)); err != nil {
					return err
				}
			}
			continue
		}
		var f protocol.ChecksFrame
		if protocol.DecodeChecks(frame, &f) != nil {
			o.frames <- append([]byte(nil), frame...)
			continue
		}
		taken++
		if !o.answers {
			continue
		}
		time.Sleep(o.takes)
		a := protocol.AnswersFrame{Dequeued: taken}
		for _, c := range f.Checks {
			a.Answers = append(a.Answers, protocol.Answer{Number: c.Number, Status: protocol.Decided, Decision: bucket.Decision{Remaining: c.Cost}})
		}
		if err := s.Send(protocol.AppendAnswers(nil, &a)); err != nil {
			return err
		}
	}
}

type nothing struct{}

func (nothing) AppendFrame(b []byte, _ *LimitRefs) ([]byte, bool) { return b, false }

// connected returns a Set with a connection to a node, whose frame version is given, and its peer.
func connected(t *testing.T, to *other, version uint8) (*Set, *Peer) {
	t.Helper()
	s, p := dialing(t, to, version, 0)
	s.AwaitFirstAttempt([]*Peer{p})
	synctest.Wait()
	if state, err := p.State(); state != "up" || s.ByID()["there"] != p {
		t.Fatalf("the connection is %s: %v", state, err)
	}
	return s, p
}

// dialing is like connected, but returns at once. Each connection attempt takes the given time.
func dialing(t *testing.T, to *other, version uint8, takes time.Duration) (*Set, *Peer) {
	t.Helper()
	network, secret := new(mem.Network), []byte("a secret of sixteen bytes")
	hello := func(id string, version uint8) protocol.Hello {
		return protocol.Hello{ID: id, Boot: 1, Label: "test", MaxVersion: version}.WithVersions()
	}
	there := network.Node("there", hello("there", version), secret)
	if _, err := there.Listen(to); err != nil {
		t.Fatal(err)
	}
	here := network.Node("here", hello("here", 0), secret)
	if _, err := here.Listen(to); err != nil {
		t.Fatal(err)
	}
	dial := func(ctx context.Context, addr string) (protocol.Peer, error) {
		select {
		case <-time.After(takes):
			return here.Dial(ctx, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	s := New(Config{
		Logger: slog.New(slog.DiscardHandler), Dial: dial, Born: time.Now(), Grace: 10 * time.Millisecond,
		Epoch: func() uint64 { return 1 }, Leases: func(*Peer) Outgoing { return nothing{} }, Connected: func() {},
	})
	ctx, cancel := context.WithCancel(t.Context())
	s.connections.Go(func() { s.Run(ctx) })
	t.Cleanup(func() {
		cancel()
		s.Close()
		s.Close()
		here.Close()
		there.Close()
		s.Wait()
	})
	fresh, _, ok := s.Update([]ring.Member{{ID: "there", Boot: 1, Peer: "there"}}, nil)
	if !ok || len(fresh) != 1 {
		t.Fatalf("%d peers", len(fresh))
	}
	return s, fresh[0]
}

func limits(t *testing.T) *table.Group {
	t.Helper()
	g, err := table.NewLimits(10).InternFor([]bucket.Limit{{Count: 1, Per: time.Second, Burst: 10}}, 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func call(s *Set, g *table.Group, cost int64, within time.Duration) *Call {
	c := s.NewCall()
	c.Check, c.Group, c.Begun = protocol.Check{Cost: cost}, g, s.elapsed()
	c.Expires = c.Begun + within
	return c
}

func TestAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := connected(t, &other{answers: true}, 0)
		g := limits(t)
		for cost := range int64(100) {
			c := call(s, g, cost+1, time.Second)
			if !p.Send(c) {
				t.Fatal("not sent")
			}
			<-c.Done()
			if c.Answer.Status != protocol.Decided || c.Answer.Decision.Remaining != cost+1 {
				t.Fatalf("%+v", c.Answer)
			}
			s.Recycle(c)
		}
		if n := s.Waiting(); n != 0 {
			t.Errorf("%d checks still wait", n)
		}
	})
}

func TestFailuresMakeLinksSuspect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := connected(t, new(other), 0)
		if len(s.Suspect) != 0 || p.MayStall() {
			t.Fatal("a new connection is suspect")
		}
		c := call(s, limits(t), 1, 10*time.Millisecond)
		p.Send(c)
		<-c.Done()
		<-s.Suspect
		if !p.MayStall() {
			t.Error("a timeout has started no stall")
		}
		p.setState(down, nil)
		<-s.Suspect
	})
}

// TestAbandonedCallsAreNotRetained: what is given up while answers do not come back is not kept.
func TestAbandonedCallsAreNotRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := connected(t, new(other), 0)
		g := limits(t)
		completed := 0
		for i := range 5000 {
			c := call(s, g, 1, time.Millisecond)
			if i%2 == 1 {
				c.Completed = func(c *Call) {
					if c.Answer.Status != protocol.Unreachable {
						t.Errorf("%+v", c.Answer)
					}
					completed++
				}
			}
			if !p.Send(c) {
				t.Fatal("not sent")
			}
			if i%2 == 0 && !p.Abandon(c) {
				t.Fatal("somebody else has completed it")
			}
		}
		time.Sleep(3 * time.Millisecond)
		synctest.Wait()
		if completed != 2500 || s.Waiting() != 0 {
			t.Errorf("%d of 2500 checks are completed, %d wait", completed, s.Waiting())
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.queue) != 0 || p.queued != 0 || len(p.slots)-len(p.free) != 0 {
			t.Errorf("%d queued (%d counted), %d sent", len(p.queue), p.queued, len(p.slots)-len(p.free))
		}
	})
}

func TestCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, p := connected(t, new(other), 0)
		got, err := s.Call(t.Context(), "there", protocol.AskStatus, []byte("abc"))
		if string(got) != "abcabcabc" || err != nil {
			t.Errorf("%q, %v", got, err)
		}
		if _, err := s.Call(t.Context(), "nobody", protocol.AskStatus, nil); !errors.Is(err, protocol.ErrNotConnected) {
			t.Errorf("a node without a connection: %v", err)
		}
		_, useless, _ := s.Update(nil, nil)
		s.Retire(useless)
		time.Sleep(9 * time.Millisecond)
		if !p.IsUp() {
			t.Error("a peer that is of no more use is closed before its time")
		}
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		if _, err := p.Call(t.Context(), protocol.AskStatus, nil); !errors.Is(err, protocol.ErrNotConnected) || len(s.All()) != 0 {
			t.Errorf("after its end: %v, %d peers", err, len(s.All()))
		}
	})
}

// TestMessages: messages arrive in order, each once, and of too many that wait the oldest are lost.
func TestMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &other{frames: make(chan []byte, 100)}
		s, p := connected(t, to, 0)
		next := func() string {
			word, err := protocol.DecodeOwnership(<-to.frames)
			if err != nil {
				t.Fatal(err)
			}
			return string(word)
		}
		for round := range 10 {
			for i := range round {
				p.Post(fmt.Append(nil, round, i))
			}
			p.Wake()
			for i := range round {
				if got, want := next(), fmt.Sprint(round, i); got != want {
					t.Fatalf("%q, want %q", got, want)
				}
			}
		}
		if n := s.Messages.Load(); n != 45 {
			t.Errorf("%d messages counted, want 45", n)
		}
	})
	m := messageQueue{set: new(Set)}
	const lost = 3
	for i := range maxMessages + lost {
		m.add(func(b []byte) []byte { return protocol.AppendOwnership(b, fmt.Append(nil, i)) })
	}
	for i := range maxMessages {
		frame, ok := m.AppendFrame(nil, nil)
		if word, err := protocol.DecodeOwnership(frame); !ok || err != nil || string(word) != fmt.Sprint(i+lost) {
			t.Fatalf("%q, %v, %v, want %d", word, ok, err, i+lost)
		}
	}
	if _, ok := m.AppendFrame(nil, nil); ok {
		t.Error("there is one more")
	}
}

// Checks stop waiting for a slow first attempt, but the attempt is not abandoned.
func TestSlowFirstAttemptContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 3 * queueTimeout
		began := time.Now()
		s, p := dialing(t, &other{answers: true}, 0, takes)
		c := call(s, limits(t), 1, time.Minute)
		if !p.Send(c) {
			t.Fatal("the check is not queued")
		}
		<-c.Done()
		if waited := time.Since(began); c.Answer.Status != protocol.Unreachable || waited != queueTimeout {
			t.Errorf("got %+v after %v, want unreachable after %v", c.Answer, waited, queueTimeout)
		}
		time.Sleep(takes - time.Since(began))
		synctest.Wait()
		if state, err := p.State(); state != "up" {
			t.Errorf("after %v the connection is %s: %v", takes, state, err)
		}
	})
}

func TestFastFirstAttemptStaysUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, p := connected(t, &other{}, 0)
		time.Sleep(2 * queueTimeout)
		if state, err := p.State(); state != "up" {
			t.Errorf("the connection is %s: %v", state, err)
		}
	})
}
