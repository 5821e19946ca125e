package api_test

import (
	"bytes"
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
)

func TestClientSendsUserAsAttributes(t *testing.T) {
	type attributes = map[string]string
	s := newCounter(t, "127.0.0.1:0")
	c := dialed(t, api.ClientConfig{
		Endpoints: []string{s.addr}, Deadline: time.Minute, Logger: slog.New(slog.DiscardHandler),
	})
	received := make(chan policy.Request, 1)
	s.decides(func(r policy.Request) (policy.Decision, error) {
		received <- r
		return policy.Decision{}, nil
	})
	s.does(func(_ context.Context, call counterCall) (policy.Reservation, error) {
		received <- call.Request.Request
		return policy.Reservation{}, nil
	})
	calls := map[string]func([]policy.Request) error{
		"Check": func(reqs []policy.Request) error {
			_, err := c.Check(t.Context(), reqs[0])
			return err
		},
		"CheckBatch": func(reqs []policy.Request) error { return c.CheckBatch(t.Context(), reqs)[0].Err },
		"Reserve": func(reqs []policy.Request) error {
			_, err := c.Reserve(t.Context(), policy.ReserveRequest{Request: reqs[0]})
			return err
		},
	}
	for name, tt := range map[string]struct {
		user       *policy.APIKey
		sent, want attributes
	}{
		"no attributes": {
			&policy.APIKey{User: "ann", Tenant: "acme", Tier: "pro"}, nil,
			attributes{"user": "ann", "tenant": "acme", "tier": "pro"},
		},
		"precedence": {
			&policy.APIKey{User: "ann"}, attributes{"user": "bob", "tier": "pro", "route": "/"},
			attributes{"user": "ann", "tier": "", "route": "/"},
		},
		"anonymous": {new(policy.APIKey), attributes{"user": "bob"}, attributes{"user": ""}},
		"no user":   {nil, attributes{"user": "bob"}, attributes{"user": "bob"}},
	} {
		for call, send := range calls {
			reqs := []policy.Request{{Policy: "api", User: tt.user, Attributes: maps.Clone(tt.sent), Authenticated: true}}
			if err := send(reqs); err != nil {
				t.Fatalf("%s, %s: %v", call, name, err)
			}
			got := <-received
			if diff := cmp.Diff(tt.want, got.Attributes); diff != "" {
				t.Errorf("%s, %s: attributes (-want +got):\n%s", call, name, diff)
			}
			if got.Authenticated || got.User != nil {
				t.Errorf("%s, %s: the node trusts the sender: %+v", call, name, got)
			}
			if reqs[0].User != tt.user || !maps.Equal(reqs[0].Attributes, tt.sent) {
				t.Errorf("%s, %s: the caller's request was changed to %+v", call, name, reqs[0])
			}
		}
	}
}

// lockedLog is a log that a test reads while the client's goroutines write to it.
type lockedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func TestClientWarnsOnceOfUntrustedSender(t *testing.T) {
	s := newStation(t, "127.0.0.1:0", "n1")
	ann := &policy.APIKey{User: "ann"}
	route := map[string]string{"route": "/"}
	for name, tt := range map[string]struct {
		req  policy.Request
		want int
	}{
		"plain":                   {policy.Request{Attributes: route}, 0},
		"authenticated":           {policy.Request{Attributes: route, Authenticated: true}, 1},
		"user without attributes": {policy.Request{Policy: "api", User: ann}, 1},
		"user with attributes":    {policy.Request{Attributes: route, User: ann}, 0}, // as at an embedded node
	} {
		var log lockedLog
		c := dialed(t, api.ClientConfig{
			Endpoints: []string{s.addr}, Deadline: time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		})
		for range 3 {
			if _, err := c.Check(t.Context(), tt.req); err != nil {
				t.Fatal(err)
			}
		}
		if got := log.count("api_keys.except"); got != tt.want {
			t.Errorf("%s: %d warnings, want %d", name, got, tt.want)
		}
	}
}
