package main

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/cmd/internal/cli"
	"github.com/drossel-dev/drossel/cmd/internal/command/commandtest"
	"github.com/drossel-dev/drossel/cmd/internal/command/output"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/headers"
	"github.com/drossel-dev/drossel/transport/web"
)

// nasty is a text that is something else wherever it is not kept a text: it ends lines, fields, quotes and keys, clears a terminal in two ways, writes
// from right to left, begins a formula and a comment, and is not all UTF-8.
const nasty = "=1+1\"'`,;|\t\r\nX-Evil: 1\r\n\r\n# HELP x\n\x1b[2J\x1b]0;t\a\u009b2J\u202ereversed\u2028{}:*\\<script>\x00\U000e0041\xff"

// fixedReservations answers every request with the same reservation or settlement.
type fixedReservations struct {
	door.Reservations
	made    policy.Reservation
	settled policy.Settlement
}

func (f *fixedReservations) Reserve(context.Context, policy.ReserveRequest) (policy.Reservation, error) {
	return f.made, nil
}

func (f *fixedReservations) Settle(context.Context, string, map[string]int64) (policy.Settlement, error) {
	return f.settled, nil
}

func (f *fixedReservations) Cancel(context.Context, string) error { return nil }

// TestClientTextIsEscaped sends hostile text through every input of a client that a command prints.
func TestClientTextIsEscaped(t *testing.T) {
	lineless := func(t *testing.T, where, text string) {
		t.Helper()
		if strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsGraphic(r) }) {
			t.Errorf("%s has a character that is obeyed: %q", where, text)
		}
	}
	t.Run("log", func(t *testing.T) {
		var b bytes.Buffer
		slog.New(slog.NewTextHandler(&b, nil)).Warn(nasty, "key", nasty)
		lineless(t, "a log", strings.TrimSuffix(b.String(), "\n"))
	})
	t.Run("terminal", func(t *testing.T) {
		var b bytes.Buffer
		rows := output.NewTable(&b)
		rows.Write([]byte("KEY\tLIMITS\n" + strings.NewReplacer("\t", "", "\n", "").Replace(nasty) + "\tnone\n"))
		if err := rows.Flush(); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(b.String()) {
			lineless(t, "a table", strings.TrimSuffix(line, "\n"))
		}
		b.Reset()
		output.EscapeWriter{Writer: &b}.Write([]byte(nasty))
		lineless(t, "an error", strings.NewReplacer("\t", "", "\n", "").Replace(b.String()))
	})
	t.Run("json", func(t *testing.T) {
		want, err := json.Marshal(map[string]string{"key": nasty})
		if err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		output.EscapeWriter{Writer: &b}.Write(want)
		lineless(t, "JSON on a terminal", b.String())
		var was, is map[string]string
		if json.Unmarshal(want, &was) != nil || json.Unmarshal(b.Bytes(), &is) != nil || was["key"] != is["key"] {
			t.Errorf("JSON on a terminal says something else: %s", b.String())
		}
	})
	t.Run("reservation", func(t *testing.T) { // a node may be any program that answers at its address
		text := strings.ToValidUTF8(nasty, "")
		d := policy.Decision{Allowed: true, LimitName: text, Node: text}
		l := &fixedReservations{made: policy.Reservation{Decision: d, ID: text, Costs: map[string]int64{text: 1}}, settled: policy.Settlement{Used: map[string]int64{text: 1}}}
		server := httptest.NewServer(web.Handler(nil, web.Config{Reservations: l}))
		defer server.Close()
		for _, command := range [][]string{{"reserve", "api", "ann"}, {"reserve", "api", "ann", "--json"}, {"settle", nasty}, {"cancel", nasty}} {
			s := drossel.Run(t, "", append(command, "--addr", server.Listener.Addr().String())...)
			if s.Code != cli.ExitYes {
				t.Errorf("%v: %+v", command, s)
			}
			for _, shown := range []string{s.Stdout, s.Stderr} { // as a terminal gets them
				var b bytes.Buffer
				output.EscapeWriter{Writer: &b}.Write([]byte(shown))
				lineless(t, "what is said of a reservation", strings.NewReplacer("\t", "", "\n", "").Replace(b.String()))
			}
		}
	})
	t.Run("redis", func(t *testing.T) {
		id := bucket.ID{Hi: 1, Lo: 2} // all that it has of the key is the ID of that
		lineless(t, "a key of Redis", (&redis.Ask{ID: id, Policy: "api"}).Key())
	})
	t.Run("policy", func(t *testing.T) { // whose name is part of metrics, header fields and keys of Redis
		if _, err := policy.Parse("limits.yaml", []byte("version: 1\npolicies: {"+strings.ToValidUTF8(string(commandtest.Must(json.Marshal(nasty))), "")+": {key: [user], limits: [{rate: 1/s}]}}\n")); err == nil {
			t.Error("a policy may have any name")
		} else {
			lineless(t, "what is wrong with a policy", strings.ReplaceAll(err.Error(), "\n", ""))
		}
	})
	t.Run("metrics", func(t *testing.T) {
		registry := prometheus.NewRegistry()
		named := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "x", Help: "x"}, []string{"policy"})
		registry.MustRegister(named)
		named.WithLabelValues(strings.ToValidUTF8(nasty, "")).Inc()
		w := httptest.NewRecorder()
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		if lines := strings.Count(w.Body.String(), "\n"); lines != 3 {
			t.Errorf("one metric has %d lines, want 3: %q", lines, w.Body)
		}
	})
	t.Run("header", func(t *testing.T) {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			headers.Deny(policy.Decision{Policy: nasty, LimitName: nasty, Limit: 1}).Write(w, 429)
		}))
		defer server.Close()
		res, err := http.Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if res.Header.Get("X-Evil") != "" {
			t.Errorf("a name has become a field: %v", res.Header)
		}
	})
}
