package server

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/callers"
	"github.com/drossel-dev/drossel/node/metrics"
	"github.com/drossel-dev/drossel/transport/access"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/web"
)

// A stubNode is a node of which a test needs one half.
type stubNode struct {
	door.Limiter
	door.Reservations
}

func stubListener(s *shares, lim door.Limiter, r door.Reservations) *listener {
	return &listener{node: stubNode{lim, r}, counts: new(door.Counts), shares: s}
}

// blockingLimiter signals asked for each single check, and blocks until decide is closed.
type blockingLimiter struct{ asked, decide chan struct{} }

func (w blockingLimiter) Check(context.Context, policy.Request) (policy.Decision, error) {
	w.asked <- struct{}{}
	<-w.decide
	return policy.Decision{Allowed: true}, nil
}

func (w blockingLimiter) CheckBatch(_ context.Context, reqs []policy.Request) []policy.Result {
	return make([]policy.Result, len(reqs))
}

func (w blockingLimiter) CheckTogether(ctx context.Context, reqs []policy.Request) []policy.Result {
	return w.CheckBatch(ctx, reqs)
}

// TestBusyCaller checks that a caller who holds half of all concurrent checks gets ErrUnavailable
// for more, on which gateways and clients fall back, and that other callers are unaffected.
func TestBusyCaller(t *testing.T) {
	w := blockingLimiter{make(chan struct{}), make(chan struct{})}
	s := &shares{checks: callers.NewPool(4)}
	lim := stubListener(s, w, nil)
	from := func() context.Context {
		return context.WithValue(t.Context(), tokenKey{}, tokenCaller{Caller: new(callers.Caller)})
	}
	busy, other := from(), from()
	results := make(chan error, 2)
	for range 2 {
		go func() {
			_, err := lim.Check(busy, policy.Request{})
			results <- err
		}()
		<-w.asked
	}
	if _, err := lim.Check(busy, policy.Request{}); !errors.Is(err, policy.ErrUnavailable) {
		t.Errorf("a third check: %v", err)
	}
	for _, r := range lim.CheckTogether(busy, make([]policy.Request, 2)) {
		if !errors.Is(r.Err, policy.ErrUnavailable) {
			t.Errorf("two more: %v", r.Err)
		}
	}
	if r := lim.CheckBatch(other, make([]policy.Request, 2)); len(r) != 2 || r[0].Err != nil {
		t.Errorf("another caller: %+v", r)
	}
	close(w.decide)
	for range 2 {
		if err := <-results; err != nil {
			t.Error(err)
		}
	}
	if s.checks.Taken() != 0 || s.checks.Refused() != 2 {
		t.Errorf("%d checks are still counted, and %d calls were refused, want 0 and 2",
			s.checks.Taken(), s.checks.Refused())
	}
}

// stubReservations counts its calls and returns fixed results.
type stubReservations struct {
	calls int
	made  policy.Reservation
	err   error
}

func (s *stubReservations) Reserve(context.Context, policy.ReserveRequest) (policy.Reservation, error) {
	s.calls++
	return s.made, s.err
}

func (s *stubReservations) Begin(context.Context, string) (policy.Reservation, error) {
	s.calls++
	return s.made, s.err
}

func (s *stubReservations) Extend(context.Context, string, map[string]int64) (policy.Reservation, error) {
	s.calls++
	return s.made, s.err
}

func (s *stubReservations) Settle(context.Context, string, map[string]int64) (policy.Settlement, error) {
	s.calls++
	return policy.Settlement{}, s.err
}

func (s *stubReservations) Cancel(context.Context, string) error {
	s.calls++
	return s.err
}

// TestReservationsAreAdmitted checks that reservations are subject to the same rules as checks:
// whether the API is enabled, access tokens and metrics. The log must not contain reservation IDs,
// since they allow settling.
func TestReservationsAreAdmitted(t *testing.T) {
	const id = "AbC-secret-0123456789"
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	check, read := access.NewText(), access.NewText()
	var records []access.Record
	for text, role := range map[string]access.Role{check: access.Check, read: access.Read} {
		record, err := access.NewRecord(text, access.Token{Name: string(role), Role: role, Made: time.Now()})
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, record)
	}
	book := new(access.Book).With(records)
	guard := access.New(access.Config{Now: time.Now, Book: func() *access.Book { return book }, Logger: logger})
	ls := &listeners{counts: metrics.Doors{door.HTTP: new(door.Counts)}, shares: newShares(0, 0, logger)}
	l := &stubReservations{made: policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: id}}
	if ls.listener(door.GRPC, stubNode{nil, l}) != nil {
		t.Error("a disabled API accepts reservations")
	}
	routes := web.Handler(nil, web.Config{Reservations: ls.listener(door.HTTP, stubNode{nil, l}), Logger: logger})
	handler := door.Handler(guard.Hook(access.Door{}), routes)
	const byID = `{"id":"` + id + `"}`
	bodies := map[string]string{"/v1/reserve": `{"policy":"api","key":"ann"}`, "/v1/settle": byID, "/v1/cancel": byID}
	post := func(token, path string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(bodies[path]))
		r.Header.Set("Content-Type", "application/json")
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}
	if w := post(check, "/v1/reserve"); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), id) {
		t.Errorf("with the role check: %d %s", w.Code, w.Body)
	}
	for path := range bodies {
		if w := post(read, path); w.Code != http.StatusForbidden {
			t.Errorf("%s with the role read: %d %s", path, w.Code, w.Body)
		}
		if w := post("", path); w.Code != http.StatusUnauthorized {
			t.Errorf("%s without a token: %d %s", path, w.Code, w.Body)
		}
	}
	l.err = errors.New("internal failure")
	post(check, "/v1/settle")
	post(check, "/v1/cancel")
	if got := ls.counts[door.HTTP].Stats(); got.Allowed != 1 || got.Settle.Failed != 1 || got.Cancel.Failed != 1 {
		t.Errorf("%+v", got)
	}
	if !strings.Contains(log.String(), "internal failure") || strings.Contains(log.String(), id) {
		t.Errorf("the log contains the reservation ID, or omits the error: %s", log.String())
	}
}

// TestBusyReserver checks that a caller with too many checks in flight can neither make nor settle
// reservations.
func TestBusyReserver(t *testing.T) {
	pool := callers.NewPool(2)
	busy := new(callers.Caller)
	ctx := context.WithValue(t.Context(), tokenKey{}, tokenCaller{busy, false})
	l := new(stubReservations)
	r := stubListener(&shares{checks: pool}, nil, l)
	if _, err := r.Reserve(ctx, policy.ReserveRequest{}); err != nil || pool.Taken() != 0 {
		t.Errorf("%v, %d are still counted", err, pool.Taken())
	}
	pool.Take(&busy.Checks, 1)
	l.calls = 0
	_, reserve := r.Reserve(ctx, policy.ReserveRequest{})
	_, begin := r.Begin(ctx, "a")
	_, extend := r.Extend(ctx, "a", nil)
	_, settle := r.Settle(ctx, "a", nil)
	for i, err := range []error{reserve, begin, extend, settle, r.Cancel(ctx, "a")} {
		if !errors.Is(err, policy.ErrUnavailable) || l.calls != 0 {
			t.Errorf("call %d: %v, %v", i+1, err, l.calls)
		}
	}
}

// A stackLimiter allows everything, and records the functions that have called it last.
type stackLimiter struct {
	stubNode
	callers [8]uintptr
}

func (l *stackLimiter) Check(context.Context, policy.Request) (policy.Decision, error) {
	runtime.Callers(2, l.callers[:])
	return policy.Decision{Allowed: true}, nil
}

func TestListenerAllocatesNothing(t *testing.T) {
	ls := &listeners{counts: metrics.Doors{door.Auth: new(door.Counts)}, shares: newShares(0, 0, slog.New(slog.DiscardHandler))}
	l := ls.listener(door.Auth, stubNode{new(stackLimiter), new(stubReservations)})
	ctx := context.WithValue(t.Context(), tokenKey{}, tokenCaller{Caller: new(callers.Caller)})
	n := testing.AllocsPerRun(100, func() {
		l.Check(ctx, policy.Request{Key: "ann"})
		l.Reserve(ctx, policy.ReserveRequest{})
		l.Settle(ctx, "r", nil)
	})
	if n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestGatewayIsTwoCallsFromTheNode(t *testing.T) {
	ls := &listeners{counts: metrics.Doors{door.Auth: new(door.Counts)}, shares: newShares(0, 0, slog.New(slog.DiscardHandler))}
	ls.gateways.Policies = func() *policy.Set { return nil }
	n := new(stackLimiter)
	handler := web.Handler(nil, web.Config{Auth: &web.AuthConfig{Limiter: ls.listener(door.Auth, n)}})
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/auth", nil))
	frames := runtime.CallersFrames(n.callers[:])
	for _, want := range []string{"(*listener).Check", "(*authHandler).decide", "(*authHandler).ServeHTTP"} {
		if frame, _ := frames.Next(); !strings.HasSuffix(frame.Function, want) {
			t.Errorf("got the caller %s, want %s", frame.Function, want)
		}
	}
}
