package api_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/door"
)

// The client is used in place of a node.
var _ door.Reservations = (*api.Client)(nil)

// counter is a server of reservations that does as it is told with each call.
type counter struct {
	*station
	mu    sync.Mutex
	calls []counterCall
	do    func(ctx context.Context, c counterCall) (policy.Reservation, error)
}

// counterCall is one that came.
type counterCall struct {
	Call, ID string
	Request  policy.ReserveRequest
	Units    map[string]int64
}

func (c *counter) take(ctx context.Context, call counterCall) (policy.Reservation, error) {
	c.mu.Lock()
	c.calls = append(c.calls, call)
	do := c.do
	c.mu.Unlock()
	return do(ctx, call)
}

func (c *counter) does(do func(ctx context.Context, c counterCall) (policy.Reservation, error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.do, c.calls = do, nil
}

func (c *counter) came() []counterCall {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.calls)
}

func (c *counter) Reserve(ctx context.Context, r policy.ReserveRequest) (policy.Reservation, error) {
	return c.take(ctx, counterCall{Call: "reserve", ID: r.ID, Request: r})
}
func (c *counter) Begin(ctx context.Context, id string) (policy.Reservation, error) {
	return c.take(ctx, counterCall{Call: "begin", ID: id})
}
func (c *counter) Extend(ctx context.Context, id string, to map[string]int64) (policy.Reservation, error) {
	return c.take(ctx, counterCall{Call: "extend", ID: id, Units: to})
}
func (c *counter) Settle(ctx context.Context, id string, used map[string]int64) (policy.Settlement, error) {
	_, err := c.take(ctx, counterCall{Call: "settle", ID: id, Units: used})
	return policy.Settlement{Used: used, Estimated: len(used) == 0}, err
}
func (c *counter) Cancel(ctx context.Context, id string) error {
	_, err := c.take(ctx, counterCall{Call: "cancel", ID: id})
	return err
}

// made answers with a reservation by this server.
func (c *counter) made(context.Context, counterCall) (policy.Reservation, error) {
	return policy.Reservation{Decision: policy.Decision{Allowed: true, Node: c.addr}, ID: "AbC"}, nil
}

func newCounter(t testing.TB, addr string) *counter {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	c := &counter{station: &station{addr: l.Addr().String(), server: grpc.NewServer(api.AllowPings())}}
	c.decides(func(policy.Request) (policy.Decision, error) { return policy.Decision{Allowed: true}, nil })
	c.do = c.made
	api.Register(c.server, c.station, nil)
	api.RegisterReservations(c.server, c, nil)
	c.health = api.RegisterHealth(c.server)
	c.health.Resume()
	go c.server.Serve(l)
	t.Cleanup(c.server.Stop)
	return c
}

func hint(n int64) policy.ReserveRequest {
	return policy.ReserveRequest{Request: policy.Request{Policy: "p", Key: "k", Costs: map[string]int64{"out": n}}}
}

// TestClientReserves: what is asked about a reservation arrives as it was said, and the answer comes back as it was made.
func TestClientReserves(t *testing.T) {
	s := newCounter(t, "127.0.0.1:0")
	c := dialed(t, api.ClientConfig{Endpoints: []string{s.addr}, Deadline: time.Minute})
	numbers := rapid.MapOfN(rapid.StringMatching(`[a-z]{1,5}`), rapid.Int64Range(0, 1<<53), 1, 3)
	rapid.Check(t, func(t *rapid.T) {
		want := policy.ReserveRequest{Request: anyRequest.Draw(t, "request"), Begin: rapid.Bool().Draw(t, "begin"), Life: time.Duration(rapid.Int64Range(0, 1e13).Draw(t, "life"))}
		want.Known, want.ReportLimits = numbers.Draw(t, "known"), rapid.Bool().Draw(t, "report")
		want.CheckOnly, want.Refund, want.Ago, want.ID = false, false, 0, string(rapid.SliceOfN(rapid.Byte(), 1, 9).Draw(t, "id"))
		answer := policy.Reservation{
			Decision: anyDecision.Draw(t, "decision"), ID: "AbC", Costs: numbers.Draw(t, "costs"), Life: time.Duration(rapid.Int64Range(0, 1e13).Draw(t, "left")),
		}
		answer.Limits = rapid.SliceOfN(anyDecision, 1, 3).Draw(t, "limits")
		s.does(func(context.Context, counterCall) (policy.Reservation, error) { return answer, nil })
		to := numbers.Draw(t, "to")
		made, err1 := c.Reserve(context.Background(), want)
		begun, err2 := c.Begin(context.Background(), "id1")
		extended, err3 := c.Extend(context.Background(), "id2", to)
		settled, err4 := c.Settle(context.Background(), "id3", to)
		err5 := c.Cancel(context.Background(), "id4")
		if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
			t.Fatal(err)
		}
		for _, got := range []policy.Reservation{made, begun, extended} {
			if diff := cmp.Diff(answer, got); diff != "" {
				t.Fatalf("(-want +got):\n%s", diff)
			}
		}
		if diff := cmp.Diff(policy.Settlement{Used: to}, settled); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
		calls := []counterCall{
			{"reserve", want.ID, want, nil}, {Call: "begin", ID: "id1"}, {Call: "extend", ID: "id2", Units: to}, {Call: "settle", ID: "id3", Units: to},
			{Call: "cancel", ID: "id4"},
		}
		if diff := cmp.Diff(calls, s.came()); diff != "" {
			t.Fatalf("(-want +got):\n%s", diff)
		}
	})
	if st := c.Stats(); st.Repeats != 0 || st.Reservations == 0 || st.Checks != 0 {
		t.Errorf("%+v, want reservations alone, none repeated", st)
	}
	s.does(s.made)
	if _, err := c.Reserve(t.Context(), policy.ReserveRequest{Request: policy.Request{Refund: true}}); !errors.Is(err, policy.ErrInvalid) || len(s.came()) > 0 {
		t.Errorf("a refund: %v", err)
	}
	s.does(func(context.Context, counterCall) (policy.Reservation, error) {
		return policy.Reservation{}, errors.Join(policy.ErrInvalid, errors.New("the time of this id is over"))
	})
	if _, err := c.Settle(t.Context(), "old", nil); !errors.Is(err, policy.ErrInvalid) || !strings.Contains(err.Error(), "is over") || len(s.came()) != 1 {
		t.Errorf("a wrong id: %v after %d calls, want ErrInvalid after one", err, len(s.came()))
	}
}

// TestClientRetriesReservations: a call whose answer is lost, late or refused by a node is asked of another one, as the same.
func TestClientRetriesReservations(t *testing.T) {
	machine.Sweep(t)
	a, b := newCounter(t, "127.0.0.1:0"), newCounter(t, "127.0.0.1:0")
	c := dialed(t, api.ClientConfig{Endpoints: []string{a.addr, b.addr}, Deadline: 3 * time.Second, Fallback: api.FallbackError})
	for what, fails := range map[string]func(ctx context.Context, of *counter) error{
		"lost":    func(_ context.Context, of *counter) error { of.server.Stop(); return nil },
		"late":    func(ctx context.Context, _ *counter) error { <-ctx.Done(); return ctx.Err() },
		"refused": func(context.Context, *counter) error { return policy.ErrUnavailable },
		"faulty":  func(context.Context, *counter) error { return errors.New("a fault") },
	} {
		calls := []string{"reserve", "settle", "begin", "extend", "cancel"}
		if what == "late" { // each takes half the deadline
			calls = calls[:2]
		}
		for _, call := range calls {
			t.Run(what+" "+call, func(t *testing.T) {
				ready(t, c, 2)
				var mu sync.Mutex
				var all []counterCall
				for _, s := range []*counter{a, b} {
					s.does(func(ctx context.Context, call counterCall) (policy.Reservation, error) {
						mu.Lock()
						all = append(all, call)
						first := len(all) == 1
						mu.Unlock()
						if first {
							if err := fails(ctx, s); err != nil {
								return policy.Reservation{}, err
							}
						}
						return s.made(ctx, call)
					})
				}
				err := map[string]func() error{
					"reserve": func() error { _, err := c.Reserve(t.Context(), hint(9)); return err },
					"begin":   func() error { _, err := c.Begin(t.Context(), "AbC"); return err },
					"extend":  func() error { _, err := c.Extend(t.Context(), "AbC", map[string]int64{"out": 9}); return err },
					"settle":  func() error { _, err := c.Settle(t.Context(), "AbC", map[string]int64{"out": 9}); return err },
					"cancel":  func() error { return c.Cancel(t.Context(), "AbC") },
				}[call]()
				mu.Lock()
				defer mu.Unlock()
				if err != nil || len(all) != 2 || all[0].ID == "" || !cmp.Equal(all[0], all[1]) {
					t.Errorf("%v after %d calls, want two that are the same: %+v", err, len(all), all)
				}
			})
			for _, s := range []**counter{&a, &b} { // who was stopped comes back
				if what == "lost" && len((*s).came()) > 0 {
					(*s).server.Stop()
					*s = newCounter(t, (*s).addr)
				}
			}
		}
	}
}

// TestClientReservationByFallback: what no node has decided in time is decided by the rule, and has an id that the client knows again.
func TestClientReservationByFallback(t *testing.T) {
	gone := newCounter(t, "127.0.0.1:0")
	gone.server.Stop()
	for _, rule := range []api.Fallback{api.FallbackAllow, api.FallbackDeny, api.FallbackError} {
		c := dialed(t, api.ClientConfig{Endpoints: []string{gone.addr}, Deadline: 20 * time.Millisecond, SettleDeadline: 20 * time.Millisecond, Fallback: rule})
		r, err := c.Reserve(t.Context(), hint(9))
		switch rule {
		case api.FallbackError:
			if !errors.Is(err, policy.ErrUnavailable) {
				t.Errorf("%+v, %v, want ErrUnavailable", r, err)
			}
		case api.FallbackDeny:
			if err != nil || r.Allowed || r.ID != "" || r.RetryAfter == 0 {
				t.Errorf("%+v, %v, want a denial", r, err)
			}
		case api.FallbackAllow:
			if err != nil || !r.Allowed || !r.Degraded || r.Costs["out"] != 9 || r.Life != 30*time.Second {
				t.Errorf("%+v, %v, want one that is allowed by the rule", r, err)
			}
			begun, err1 := c.Begin(t.Context(), r.ID)
			extended, err2 := c.Extend(t.Context(), r.ID, map[string]int64{"out": 12})
			settled, err3 := c.Settle(t.Context(), r.ID, map[string]int64{"out": 7})
			if err := errors.Join(err1, err2, err3, c.Cancel(t.Context(), r.ID)); err != nil || !begun.Allowed || extended.Costs["out"] != 12 || settled.Used["out"] != 7 {
				t.Errorf("%+v, %+v, %+v, %v", begun, extended, settled, err)
			}
		}
		if _, err := c.Settle(t.Context(), "AbC", nil); !errors.Is(err, policy.ErrUnavailable) || !strings.Contains(err.Error(), "retry later") {
			t.Errorf("a settlement that nobody took: %v", err)
		}
	}
}

// TestClientSettlesLater: a settlement waits for the only node to be back.
func TestClientSettlesLater(t *testing.T) {
	s := newCounter(t, "127.0.0.1:0")
	c := dialed(t, api.ClientConfig{Endpoints: []string{s.addr}, SettleDeadline: time.Minute})
	ready(t, c, 1)
	s.server.Stop()
	ready(t, c, 0)
	settled := make(chan error, 1)
	go func() {
		_, err := c.Settle(t.Context(), "AbC", map[string]int64{"out": 7})
		settled <- err
	}()
	eventually(t, "it to be asked", func() bool { return c.Stats().Reservations == 1 })
	back := newCounter(t, s.addr)
	if err := <-settled; err != nil || len(back.came()) != 1 {
		t.Errorf("%v after %d calls", err, len(back.came()))
	}
}

// TestClientAdmittedAfterAll: a node refuses while another, which was asked before and is late, admits the same request: it is admitted.
func TestClientAdmittedAfterAll(t *testing.T) {
	machine.Sweep(t)
	a, b := newCounter(t, "127.0.0.1:0"), newCounter(t, "127.0.0.1:0")
	c := dialed(t, api.ClientConfig{Endpoints: []string{a.addr, b.addr}, Deadline: 3 * time.Second, Fallback: api.FallbackError})
	ready(t, c, 2)
	var mu sync.Mutex
	n, second := 0, make(chan struct{})
	for _, s := range []*counter{a, b} {
		s.does(func(ctx context.Context, call counterCall) (policy.Reservation, error) {
			mu.Lock()
			n++
			first := n == 1
			mu.Unlock()
			if !first {
				defer close(second)
				return policy.Reservation{}, nil
			}
			<-second
			return s.made(ctx, call)
		})
	}
	if r, err := c.Reserve(t.Context(), hint(9)); err != nil || !r.Allowed || r.ID != "AbC" {
		t.Errorf("%+v, %v, want the admission", r, err)
	}
}

// TestClientOlderNodes: nodes that know no reservations do not keep a call waiting.
func TestClientOlderNodes(t *testing.T) {
	s := newStation(t, "127.0.0.1:0", "old")
	c := dialed(t, api.ClientConfig{Endpoints: []string{s.addr}, Deadline: time.Hour, SettleDeadline: time.Hour, Fallback: api.FallbackDeny})
	ready(t, c, 1)
	if r, err := c.Reserve(t.Context(), hint(9)); err != nil || r.Allowed {
		t.Errorf("%+v, %v, want a denial by the rule", r, err)
	}
	if err := c.Cancel(t.Context(), "AbC"); !errors.Is(err, policy.ErrUnavailable) || !strings.Contains(err.Error(), "unknown service") {
		t.Errorf("%v, want ErrUnavailable and why", err)
	}
}

// TestClientReservationEnds: who leaves is told so, and so is who asks a closed client.
func TestClientReservationEnds(t *testing.T) {
	s := newCounter(t, "127.0.0.1:0")
	s.does(func(ctx context.Context, _ counterCall) (policy.Reservation, error) {
		<-ctx.Done()
		return policy.Reservation{}, ctx.Err()
	})
	c := dialed(t, api.ClientConfig{Endpoints: []string{s.addr}, Deadline: time.Hour, SettleDeadline: time.Hour})
	ready(t, c, 1)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { _, err := c.Reserve(ctx, hint(9)); ended <- err }()
	eventually(t, "it to come", func() bool { return len(s.came()) == 1 })
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("who left: %v", err)
	}
	eventually(t, "the repetition that would cancel it", func() bool { return len(s.came()) == 2 })
	go func() { _, err := c.Settle(t.Context(), "AbC", nil); ended <- err }()
	eventually(t, "it to come", func() bool { return len(s.came()) == 3 })
	c.Close()
	if err := <-ended; !errors.Is(err, policy.ErrUnavailable) {
		t.Errorf("while it was closed: %v", err)
	}
	if err := c.Cancel(t.Context(), "AbC"); !errors.Is(err, policy.ErrUnavailable) {
		t.Errorf("of a closed client: %v", err)
	}
}

// ledger books as the owner of a key does: once for each request, and the first settlement of each reservation.
type ledger struct {
	mu      sync.Mutex
	random  *rand.Rand
	booked  map[string]string // the id of the reservation, by that of its request
	settled map[string]int64
	lost    int
}

func (l *ledger) answer(_ context.Context, c counterCall) (policy.Reservation, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fate := l.random.IntN(6)
	if fate == 0 { // it does not arrive
		l.lost++
		return policy.Reservation{}, policy.ErrUnavailable
	}
	id := c.ID
	if c.Call == "reserve" {
		if l.booked[c.ID] == "" {
			l.booked[c.ID] = fmt.Sprint("r", len(l.booked))
		}
		id = l.booked[c.ID]
	} else if _, done := l.settled[id]; !done {
		l.settled[id] = c.Units["out"]
	}
	if fate == 1 { // the answer does not
		l.lost++
		return policy.Reservation{}, policy.ErrUnavailable
	}
	return policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: id}, nil
}

// TestClientChargesOnce: whatever is lost, each request has one reservation, with what it has used.
func TestClientChargesOnce(t *testing.T) {
	l := &ledger{random: machine.Rand(t, 1), booked: map[string]string{}, settled: map[string]int64{}}
	var nodes []string
	for range 3 {
		s := newCounter(t, "127.0.0.1:0")
		s.does(l.answer)
		nodes = append(nodes, s.addr)
	}
	c := dialed(t, api.ClientConfig{Endpoints: nodes, Deadline: time.Minute, SettleDeadline: time.Minute, Fallback: api.FallbackError})
	const requests = 500
	var asking sync.WaitGroup
	ids := make([]string, requests)
	for i := range ids {
		asking.Go(func() {
			r, err := c.Reserve(t.Context(), hint(9))
			if err == nil {
				ids[i] = r.ID
				_, err = c.Settle(t.Context(), r.ID, map[string]int64{"out": int64(i)})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	asking.Wait()
	if len(l.booked) != requests || len(l.settled) != requests || l.lost < requests/10 {
		t.Errorf("%d requests: %d are booked, %d settled, and %d messages were lost", requests, len(l.booked), len(l.settled), l.lost)
	}
	for i, id := range ids {
		if l.settled[id] != int64(i) {
			t.Errorf("request %d has used %d", i, l.settled[id])
		}
	}
}

// TestClientRetriesChecksWithID: a check whose answer was lost is asked of another node if it has an ID, for then it counts once.
func TestClientRetriesChecksWithID(t *testing.T) {
	for _, id := range []string{"", "r1"} {
		a, b := newStation(t, "127.0.0.1:0", "a"), newStation(t, "127.0.0.1:0", "b")
		var asked atomic.Int64
		for _, s := range []*station{a, b} {
			s.decides(func(r policy.Request) (policy.Decision, error) {
				if r.ID != id {
					t.Errorf("it came with the ID %q, want %q", r.ID, id)
				}
				if asked.Add(1) == 1 {
					s.server.Stop()
				}
				return policy.Decision{Allowed: true}, nil
			})
		}
		c := dialed(t, api.ClientConfig{Endpoints: []string{a.addr, b.addr}, Deadline: time.Minute, Fallback: api.FallbackError})
		ready(t, c, 2)
		_, err := c.Check(t.Context(), policy.Request{Policy: "p", Key: "k", ID: id})
		if repeated := id != ""; repeated != (err == nil) || repeated != (asked.Load() == 2) {
			t.Errorf("with the ID %q it was asked %d times: %v", id, asked.Load(), err)
		}
	}
}

// BenchmarkClientReserve has 64 callers reserve at one node.
func BenchmarkClientReserve(b *testing.B) {
	s := newCounter(b, "127.0.0.1:0")
	s.does(func(ctx context.Context, c counterCall) (policy.Reservation, error) {
		s.mu.Lock()
		s.calls = nil
		s.mu.Unlock()
		return s.made(ctx, c)
	})
	c := dialed(b, api.ClientConfig{Endpoints: []string{s.addr}, Deadline: time.Minute})
	ready(b, c, 1)
	b.SetParallelism(32)
	b.ReportAllocs()
	b.RunParallel(func(p *testing.PB) {
		for p.Next() {
			if r, err := c.Reserve(context.Background(), hint(9)); err != nil || r.Degraded {
				b.Error(r, err)
			}
		}
	})
}
