package middleware

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/door"
)

// witness admits every reservation and denies every check. It notes what it is told.
type witness struct {
	door.Reservations
	asked     policy.Request
	failed    chan bool
	abandoned bool
}

func newWitness() *witness { return &witness{failed: make(chan bool, 1)} }

func (w *witness) Check(_ context.Context, req policy.Request) (policy.Decision, error) {
	w.asked = req
	return policy.Decision{Refusal: policy.BackendFull}, nil
}

func (w *witness) Reserve(context.Context, policy.ReserveRequest) (policy.Reservation, error) {
	return policy.Reservation{Decision: policy.Decision{Allowed: true}, ID: "r1"}, nil
}

func (w *witness) Begin(context.Context, string) (policy.Reservation, error) {
	return policy.Reservation{Decision: policy.Decision{Allowed: true}}, nil
}

func (w *witness) Settle(ctx context.Context, _ string, _ map[string]int64) (policy.Settlement, error) {
	w.abandoned = policy.IsAbandoned(ctx)
	w.failed <- policy.HasFailure(ctx)
	return policy.Settlement{}, nil
}

func TestMaxWait(t *testing.T) {
	for option, want := range map[time.Duration]time.Duration{0: policy.AnyWait, -1: 0, time.Second: time.Second} {
		lim := newWitness()
		w := get(lim, Options{Policy: "api", MaxWait: option, Attributes: func(*http.Request) map[string]string { return map[string]string{"tier": "gold"} }})
		if lim.asked.MaxWait != want || lim.asked.Attributes["tier"] != "gold" || w.Code != 503 {
			t.Errorf("%v: status %d for %+v", option, w.Code, lim.asked)
		}
	}
}

func TestFailures(t *testing.T) {
	for steps, want := range map[string]bool{
		"": false, "200": false, "404": false, "501": false, "write 500": false, "write leave": false, "flush leave panic": false, "limited": false,
		"500": true, "429": true, "529": true, "103 503": true, "panic": true, "write panic": true, "leave": true, "leave 200": true,
	} {
		lim := newWitness()
		ctx, leave := context.WithCancel(t.Context())
		h := New(lim, Options{InFlight: true})(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			for step := range strings.FieldsSeq(steps) {
				switch step {
				case "write":
					w.Write([]byte("a"))
				case "flush":
					w.(http.Flusher).Flush()
				case "leave":
					leave()
				case "panic":
					panic(http.ErrAbortHandler)
				case "limited":
					New(lim, Options{})(nil).ServeHTTP(w, r)
				default:
					status, _ := strconv.Atoi(step)
					w.WriteHeader(status)
				}
			}
		}))
		func() {
			defer func() {
				if p := recover(); (p != nil) != strings.Contains(steps, "panic") {
					t.Errorf("%q: the panic is %v", steps, p)
				}
			}()
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/", nil))
		}()
		leave()
		if got := <-lim.failed; got != want || lim.abandoned != strings.HasPrefix(steps, "leave") {
			t.Errorf("%q: failed is %v", steps, got)
		}
	}
}

func TestWriterKeepsItsMethods(t *testing.T) {
	lim := newWitness()
	s := httptest.NewServer(New(lim, Options{InFlight: true})(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.(interface{ Unwrap() http.ResponseWriter }).Unwrap()
		if err := http.NewResponseController(w).SetWriteDeadline(time.Time{}); err != nil {
			t.Error(err)
		}
		conn, _, _ := w.(http.Hijacker).Hijack()
		conn.Write([]byte("HTTP/1.1 204 No Content\r\n\r\n"))
		conn.Close()
	})))
	defer s.Close()
	if res, err := s.Client().Get(s.URL); err != nil || res.StatusCode != 204 || <-lim.failed {
		t.Errorf("%v, %v", res, err)
	}
}
