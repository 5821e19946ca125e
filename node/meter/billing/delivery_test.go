package billing_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/billing"
	"github.com/drossel-dev/drossel/test/machine"
)

var formats = []billing.Format{billing.CloudEvents, billing.Lago, billing.Stripe}

type posted struct {
	id, subject string
	form        url.Values // for Stripe
}

// mock is a receiver without a network. It stores a request's events unless reject writes an error.
type mock struct {
	reject  func(w http.ResponseWriter, events []posted) // called with mu held
	latency func() time.Duration                         // called with mu held; may be nil

	mu      sync.Mutex
	posts   []time.Time
	busy    map[string]bool
	stored  map[string]posted
	repeats int
}

func (m *mock) RoundTrip(r *http.Request) (*http.Response, error) {
	var body bytes.Buffer
	body.ReadFrom(r.Body)
	var cloud []struct{ ID, Subject string }
	var lago struct {
		Events []struct {
			ID      string `json:"transaction_id"`
			Subject string `json:"external_subscription_id"`
		}
	}
	var events []posted
	lane := ""
	if json.Unmarshal(body.Bytes(), &cloud) == nil {
		for _, e := range cloud {
			events = append(events, posted{id: e.ID, subject: e.Subject})
		}
	} else if json.Unmarshal(body.Bytes(), &lago) == nil {
		for _, e := range lago.Events {
			events = append(events, posted{id: e.ID, subject: e.Subject})
		}
	} else {
		form, _ := url.ParseQuery(body.String())
		events = []posted{{form.Get("identifier"), form.Get("payload[stripe_customer_id]"), form}}
		lane = events[0].subject + " " + form.Get("event_name")
	}
	w := httptest.NewRecorder()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.posts = append(m.posts, time.Now()); m.stored == nil {
		m.stored, m.busy = make(map[string]posted), make(map[string]bool)
	}
	if m.busy[lane] { // Stripe allows one concurrent call for each customer and meter
		w.WriteHeader(http.StatusTooManyRequests)
	} else if m.reject != nil {
		m.reject(w, events)
	}
	if w.Code != http.StatusOK {
		return w.Result(), nil
	}
	if m.latency != nil {
		wait := m.latency()
		m.busy[lane] = true
		m.mu.Unlock()
		time.Sleep(wait)
		m.mu.Lock()
		m.busy[lane] = false
	}
	for _, e := range events {
		if _, ok := m.stored[e.id]; ok {
			m.repeats++
		}
		m.stored[e.id] = e
	}
	return w.Result(), nil
}

func (m *mock) set(reject func(http.ResponseWriter, []posted)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reject = reject
}

// wants checks that so many events have arrived, each once.
func (m *mock) wants(t *testing.T, stored int) {
	t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.stored) != stored || m.repeats > 0 {
		t.Fatalf("%d events and %d repeats in %d posts, want %d and none", len(m.stored), m.repeats, len(m.posts), stored)
	}
}

func (m *mock) times() []time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.posts)
}

func (m *mock) sink(t *testing.T, format billing.Format) *billing.Sink {
	sink, err := billing.New(billing.Config{URL: "http://receiver.invalid/", Format: format})
	if err != nil {
		t.Fatal(err)
	}
	sink.SetTransport(m)
	return sink
}

func open(t *testing.T, dir string, sink meter.Sink) *meter.Meter {
	m, err := meter.Open(meter.Config{Dir: dir, Sink: sink, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close(context.Background()) })
	synctest.Wait()
	return m
}

// add counts a request for each of n customers.
func add(m *meter.Meter, prefix string, n int) {
	for i := range n {
		m.AddRequests("api", fmt.Sprint(prefix, i), 1)
	}
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func always(status int) func(http.ResponseWriter, []posted) {
	return func(w http.ResponseWriter, _ []posted) { w.WriteHeader(status) }
}

func isBad(e posted) bool { return strings.HasPrefix(e.subject, "bad") }

func ifBad(status int) func(http.ResponseWriter, []posted) {
	return func(w http.ResponseWriter, events []posted) {
		if slices.ContainsFunc(events, isBad) {
			w.WriteHeader(status)
		}
	}
}

// perSecond answers 429 above a rate.
func perSecond(rate, burst float64) func(http.ResponseWriter, []posted) {
	tokens, last := burst, time.Now()
	return func(w http.ResponseWriter, _ []posted) {
		if tokens, last = min(burst, tokens+time.Since(last).Seconds()*rate), time.Now(); tokens < 1 {
			w.WriteHeader(http.StatusTooManyRequests)
		} else {
			tokens--
		}
	}
}

func eachFormat(t *testing.T, name string, test func(*testing.T, billing.Format)) {
	for _, format := range formats {
		t.Run(fmt.Sprint(format, "/", name), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, format) })
		})
	}
}

// TestThreeNodesWithinStripesLimits has nodes flush at the same instants, for the same customers.
func TestThreeNodesWithinStripesLimits(t *testing.T) {
	machine.Sweep(t)
	for _, c := range []struct{ customers, burst int }{{1, 25}, {40, 25}, {150, 25}, {40, 1}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(1, 2))
				to := &mock{reject: perSecond(25, float64(c.burst)), latency: func() time.Duration {
					return time.Duration(80+random.IntN(240)) * time.Millisecond
				}}
				var nodes [3]*meter.Meter
				for i := range nodes {
					nodes[i] = open(t, t.TempDir(), to.sink(t, billing.Stripe))
				}
				for range 3 {
					for _, m := range nodes {
						add(m, "cus_", c.customers)
					}
					pass(time.Minute)
				}
				pass(2 * time.Minute)
				to.wants(t, 9*c.customers)
				for _, m := range nodes {
					if s := m.Stats(); s.Delivered != s.Made || s.SpoolBytes != 0 || s.Oldest != 0 {
						t.Errorf("%+v", s)
					}
				}
				posts := to.times()
				t.Logf("%d events took %d posts, the last at %s", 9*c.customers, len(posts), posts[len(posts)-1].Format("4:05"))
			})
		})
	}
}

func TestAcknowledgementsSurviveARestart(t *testing.T) {
	eachFormat(t, "", func(t *testing.T, format billing.Format) {
		to, dir := new(mock), t.TempDir()
		to.reject = func(w http.ResponseWriter, events []posted) {
			if len(events) > 10 {
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			} else if len(to.stored) >= 130 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}
		m := open(t, dir, to.sink(t, format))
		add(m, "c", 250)
		pass(2 * time.Minute)
		if m.Close(t.Context()) == nil {
			t.Error("Close does not report that events are left")
		}
		to.set(nil)
		open(t, dir, to.sink(t, format))
		to.wants(t, 250)
	})
}

func TestRetryAfter(t *testing.T) {
	for name, field := range map[string]string{"seconds": "600", "date": "Sat, 01 Jan 2000 00:11:00 GMT"} {
		eachFormat(t, name, func(t *testing.T, format billing.Format) {
			to := &mock{reject: func(w http.ResponseWriter, _ []posted) {
				w.Header().Set("Retry-After", field)
				w.WriteHeader(http.StatusTooManyRequests)
			}}
			m, closing := open(t, t.TempDir(), to.sink(t, format)), open(t, t.TempDir(), to.sink(t, format))
			add(closing, "c", 1)
			for range 10 {
				add(m, "c", 1)
				pass(time.Minute)
			}
			if err := closing.Close(t.Context()); err == nil || len(to.times()) != 2 {
				t.Fatalf("%d posts of two nodes during the pause; Close: %v", len(to.times()), err)
			}
			to.set(nil)
			pass(time.Minute + time.Second)
			to.wants(t, 10)
		})
	}
}

func TestNodesBackOffApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &mock{reject: always(http.StatusServiceUnavailable)}
		for range 3 {
			add(open(t, t.TempDir(), to.sink(t, billing.CloudEvents)), "c", 1)
		}
		pass(11 * time.Minute)
		retries := to.times()[3:]
		if n := len(retries); n < 3*14 || n > 3*26 || len(slices.CompactFunc(retries, time.Time.Equal)) < n-1 {
			t.Errorf("retries at %v", to.times())
		}
	})
}

func TestBadEventsBlockNoOthers(t *testing.T) {
	machine.Sweep(t)
	for _, status := range []int{422, 500} {
		eachFormat(t, fmt.Sprint(status), func(t *testing.T, format billing.Format) {
			to, dir := &mock{reject: ifBad(status)}, t.TempDir()
			m := open(t, dir, to.sink(t, format))
			add(m, "bad", 1) // alone in its interval
			pass(time.Minute)
			add(m, "a", 60)
			add(m, "bad", 2)
			add(m, "b", 60)
			pass(2 * time.Minute)
			for range 20 {
				add(m, "c", 1)
				pass(time.Minute)
			}
			to.wants(t, 140)
			refused, _ := os.ReadFile(filepath.Join(dir, "refused.jsonl"))
			if s := m.Stats(); s.Refused != 3 || s.Oldest != 0 || bytes.Count(refused, []byte(`"subject":"bad`)) != 3 {
				t.Errorf("%+v; set aside: %s", s, refused)
			}
		})
	}
}

func TestGoodEventAmongManyBadOnes(t *testing.T) {
	eachFormat(t, "", func(t *testing.T, format billing.Format) {
		to := &mock{reject: ifBad(http.StatusBadRequest)}
		m := open(t, t.TempDir(), to.sink(t, format))
		add(m, "bad", 399)
		add(m, "good", 1)
		pass(time.Minute)
		to.wants(t, 1)
		if s := m.Stats(); s.Refused != 399 {
			t.Errorf("%+v", s)
		}
	})
}

func TestReceiverThatRejectsEverything(t *testing.T) {
	machine.Sweep(t)
	for _, status := range []int{400, 403, 404} {
		eachFormat(t, fmt.Sprint(status), func(t *testing.T, format billing.Format) {
			to := new(mock)
			m := open(t, t.TempDir(), to.sink(t, format))
			add(m, "c", 5)
			pass(time.Minute)
			to.set(always(status))
			add(m, "c", 150)
			pass(10 * time.Minute)
			if s := m.Stats(); s.Refused > 0 || s.Oldest != 10*time.Minute || s.SendFailures == 0 || len(to.times()) > 1200 {
				t.Fatalf("after %d posts: %+v", len(to.times()), s)
			}
			repaired := len(to.times()) + 2 // in the middle of an attempt
			to.set(func(w http.ResponseWriter, _ []posted) {
				if len(to.posts) < repaired {
					w.WriteHeader(status)
				}
			})
			pass(3 * time.Minute)
			to.wants(t, 155)
		})
	}
}

func TestUnreliableReceiverGetsEverything(t *testing.T) {
	eachFormat(t, "", func(t *testing.T, format billing.Format) {
		to := new(mock)
		to.reject = func(w http.ResponseWriter, _ []posted) {
			if len(to.posts)%5 == 1 {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}
		add(open(t, t.TempDir(), to.sink(t, format)), "c", 300)
		pass(5 * time.Minute)
		to.wants(t, 300)
	})
}

// TestSplitUnderARateLimit allows one request at a time, so the search has to span attempts.
func TestSplitUnderARateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := perSecond(1, 1)
		to := &mock{reject: func(w http.ResponseWriter, events []posted) {
			if limit(w, events); len(events) > 20 {
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
			ifBad(http.StatusBadRequest)(w, events)
		}}
		m := open(t, t.TempDir(), to.sink(t, billing.CloudEvents))
		add(m, "bad", 1)
		add(m, "c", 150)
		pass(10 * time.Minute)
		to.wants(t, 150)
	})
}

func TestLagoErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &mock{reject: func(w http.ResponseWriter, events []posted) {
			details := `{"events": ["too_many_events"]}`
			if i := slices.IndexFunc(events, isBad); len(events) <= 30 && i < 0 {
				return
			} else if len(events) <= 30 {
				details = fmt.Sprintf(`{"%d": "expression_evaluation_failed: Variable: tier not found"}`, i)
			}
			http.Error(w, `{"error_details": `+details+`}`, http.StatusUnprocessableEntity)
		}}
		m := open(t, t.TempDir(), to.sink(t, billing.Lago))
		add(m, "bad", 2)
		add(m, "c", 98)
		pass(time.Minute)
		if to.wants(t, 98); m.Stats().Refused != 2 {
			t.Errorf("%+v", m.Stats())
		}
		old := meter.Event{ID: "old", Subject: "c\x00"}
		if _, err := to.sink(t, billing.Lago).Send(t.Context(), []meter.Event{old}); err != nil || to.stored["old"].subject != `"c\x00"` {
			t.Errorf("an older event with U+0000 is sent as %q: %v", to.stored["old"].subject, err)
		}
	})
}

func TestStripeShouldRetryAndPayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		to := &mock{reject: func(w http.ResponseWriter, events []posted) {
			if events[0].subject == "never" {
				w.Header().Set("Stripe-Should-Retry", "false")
				w.WriteHeader(http.StatusInternalServerError)
			} else if events[0].subject == "later" && tries < 3 {
				tries++
				w.Header().Set("Stripe-Should-Retry", "true")
				w.WriteHeader(http.StatusBadRequest)
			}
		}}
		m := open(t, t.TempDir(), to.sink(t, billing.Stripe))
		for _, subject := range []string{"never", "later", "now"} {
			m.Add(&meter.Series{Policy: "chat", Subject: subject, Unit: "tokens", Model: "large", Tier: "pro"}, 7)
		}
		pass(90 * time.Second)
		if to.wants(t, 2); m.Stats().Refused != 1 {
			t.Errorf("%+v", m.Stats())
		}
		for e := range maps.Values(to.stored) {
			if e.form.Get("payload[model]") != "large" || e.form.Get("payload[tier]") != "pro" {
				t.Errorf("the payload lacks the model or tier: %v", e.form)
			}
		}
	})
}

// both is a custom sink that passes on the errors of two others.
type both []meter.Sink

func (b both) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	if _, err := b[0].Send(ctx, events); err != nil {
		return nil, err
	}
	return b[1].Send(ctx, events)
}

func TestWrappedSinkLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := &mock{reject: perSecond(25, 25)}, new(mock)
		add(open(t, t.TempDir(), both{first.sink(t, billing.Stripe), second.sink(t, billing.CloudEvents)}), "c", 150)
		pass(10 * time.Minute)
		first.wants(t, 150)
		second.wants(t, 150)
	})
}
