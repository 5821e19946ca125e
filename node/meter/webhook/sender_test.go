package webhook_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/webhook"
	"github.com/drossel-dev/drossel/test/receiver"
)

func open(t *testing.T, cfg webhook.Config) *webhook.Sender {
	t.Helper()
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s, err := webhook.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close(t.Context()) })
	return s
}

func send(t *testing.T, s *webhook.Sender, ids ...string) {
	t.Helper()
	var events []webhook.Event
	for _, id := range ids {
		events = append(events, webhook.Event{ID: id, Type: webhook.ThresholdReached, Timestamp: time.Now()})
	}
	if err := s.Send(events...); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

func wantIDs(t *testing.T, to *receiver.Webhook, want ...string) {
	t.Helper()
	var got []string
	for _, e := range to.Events() {
		got = append(got, e.ID)
	}
	if !slices.Equal(got, want) {
		t.Errorf("received %q, want %q", got, want)
	}
}

// failing returns a receiver that answers with a status for as long as that is not 0, and counts its requests.
func failing(status, requests *atomic.Int64, retryAfter string) *receiver.Webhook {
	return &receiver.Webhook{Reject: func(w http.ResponseWriter, _ webhook.Event) bool {
		requests.Add(1)
		s := int(status.Load())
		if s != 0 {
			w.Header().Set("Retry-After", retryAfter)
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(s)
		}
		return s != 0
	}}
}

func TestOutageAndRestart(t *testing.T) {
	for _, code := range []int64{302, 400, 404, 410, 429, 500, 503} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var status, requests atomic.Int64
				status.Store(code)
				to := failing(&status, &requests, "")
				var log bytes.Buffer
				cfg := to.Config(t.TempDir())
				cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
				s := open(t, cfg)
				send(t, s, "a", "b")
				send(t, s, "c")
				time.Sleep(3 * time.Hour)
				if got := s.Stats(); got.Oldest != 3*time.Hour || got.SendFailures == 0 || got.Refused > 0 || requests.Load() > 600 {
					t.Errorf("after %d requests: %+v", requests.Load(), got)
				}
				if s.Close(t.Context()) == nil || !strings.Contains(log.String(), "threshold notifications can't be delivered") {
					t.Errorf("the outage is not reported: %s", &log)
				}
				status.Store(0)
				s = open(t, cfg)
				synctest.Wait()
				wantIDs(t, to, "a", "b", "c") // so they were signed anew
				if got := s.Stats(); got.Oldest != 0 || got.SpoolBytes != 0 {
					t.Errorf("after delivery: %+v", got)
				}
			})
		})
	}
}

func TestRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status, requests atomic.Int64
		status.Store(429)
		to := failing(&status, &requests, "600")
		s := open(t, to.Config(t.TempDir()))
		send(t, s, "a")
		status.Store(0)
		send(t, s, "b")
		time.Sleep(599 * time.Second)
		if n := requests.Load(); n != 1 {
			t.Errorf("%d requests during the pause, want 1", n)
		}
		time.Sleep(3 * time.Second)
		wantIDs(t, to, "a", "b")
	})
}

func TestRejectedEventDoesNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &receiver.Webhook{Reject: func(w http.ResponseWriter, e webhook.Event) bool {
			if e.ID == "bad" {
				w.WriteHeader(http.StatusUnprocessableEntity)
			}
			return e.ID == "bad"
		}}
		s := open(t, to.Config(t.TempDir()))
		send(t, s, "bad", "a")
		send(t, s, "b")
		time.Sleep(time.Minute)
		wantIDs(t, to, "a", "b")
		if refused, _ := os.ReadFile(filepath.Join(s.Dir(), "refused.jsonl")); !bytes.Contains(refused, []byte(`"bad"`)) {
			t.Errorf("refused.jsonl has %q", refused)
		}
	})
}

// Status 0 stands for an answer that comes too late.
func TestFailingEventsDoNotBlockOthers(t *testing.T) {
	for _, status := range []int{0, 302, 401, 402, 404, 429, 502, 503} {
		synctest.Test(t, func(t *testing.T) {
			var isRepaired atomic.Bool
			to := &receiver.Webhook{Reject: func(w http.ResponseWriter, e webhook.Event) bool {
				if !strings.HasPrefix(e.ID, "bad") || isRepaired.Load() {
					return false
				}
				if status == 0 {
					time.Sleep(20 * time.Second)
				}
				w.WriteHeader(cmp.Or(status, http.StatusGatewayTimeout))
				return true
			}}
			s := open(t, to.Config(t.TempDir()))
			send(t, s, "bad1", "bad2", "bad3", "bad4", "a")
			for i := range 20 {
				send(t, s, fmt.Sprint(i))
				time.Sleep(time.Minute)
			}
			got := len(to.Events())
			isRepaired.Store(true)
			time.Sleep(5 * time.Minute)
			if stats := s.Stats(); got != 21 || len(to.Events()) != 25 || stats.Refused != 0 {
				t.Errorf("status %d: %d events arrived, and %d after the repair; %+v", status, got, len(to.Events()), stats)
			}
		})
	}
}

func TestSlowReceiverGetsEachEventOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := &receiver.Webhook{Reject: func(http.ResponseWriter, webhook.Event) bool {
			time.Sleep(7 * time.Second)
			return false
		}}
		ids := strings.Split("abcdefghij", "")
		send(t, open(t, to.Config(t.TempDir())), ids...)
		time.Sleep(2 * time.Minute)
		wantIDs(t, to, ids...)
	})
}

func TestRotationAndFullSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		to := new(receiver.Webhook)
		cfg := to.Config(t.TempDir())
		cfg.Secrets, cfg.SpoolBytes = "whsec_"+strings.Repeat("A", 32), 10
		s := open(t, cfg)
		send(t, s, "a")
		if err := s.Send(webhook.Event{ID: "b"}); !errors.Is(err, meter.ErrFull) {
			t.Errorf("got %v, want a full spool", err)
		}
		wantIDs(t, to)
		if s.SetSecrets("") == nil || s.SetSecrets(cfg.Secrets+"\n"+receiver.WebhookSecret) != nil {
			t.Error("SetSecrets must refuse no secret, and accept two")
		}
		time.Sleep(time.Minute)
		send(t, s, "b")
		wantIDs(t, to, "a", "b")
	})
}

func TestInvalidConfig(t *testing.T) {
	_, err := webhook.Open(webhook.Config{URL: "ftp://receiver.test/hunter2", SpoolBytes: -1})
	for _, want := range []string{"Dir", "URL", "Secrets", "SpoolBytes"} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
}
