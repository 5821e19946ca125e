package billing_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/billing"
	"github.com/drossel-dev/drossel/test/receiver"
)

// events returns some that a meter has made.
func events(t *testing.T) []meter.Event {
	sink := new(receiver.Sink)
	m, err := meter.Open(meter.Config{Dir: t.TempDir(), Sink: sink})
	if err != nil {
		t.Fatal(err)
	}
	m.Add(&meter.Series{Policy: "p", Subject: "a&b=c", Unit: "tokens"}, 1<<53)
	m.Add(&meter.Series{Policy: "p", Subject: receiver.Refused, Unit: "tokens"}, 1)
	m.Add(&meter.Series{Policy: "p", Subject: "ann", Unit: "price", Marks: meter.Marks{Money: true}}, 250_000_000)
	m.Add(&meter.Series{Policy: "p", Subject: "ann", Unit: "tokens"}, 100)
	m.Add(&meter.Series{Policy: "p", Subject: "ann", Unit: "tokens", Marks: meter.Marks{Refunds: 60}}, 34)
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	return sink.Events()
}

// TestReceivers sends events until they are taken, to receivers that fail in all ways at first.
func TestReceivers(t *testing.T) {
	all := events(t)
	for format, path := range map[billing.Format]string{billing.CloudEvents: receiver.OpenMeter, billing.Lago: receiver.Lago, billing.Stripe: receiver.Stripe} {
		for seed := range uint64(10) {
			t.Run(fmt.Sprint(format, "/", seed), func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				var giveUp atomic.Value
				to := &receiver.Server{Fault: func(request int) receiver.Fault {
					if request > 3*int(seed) || random.IntN(2) == 0 {
						return receiver.None
					}
					f := receiver.Fault(1 + random.IntN(int(receiver.Stall)))
					if f == receiver.Stall {
						giveUp.Load().(context.CancelFunc)()
					}
					return f
				}}
				server := httptest.NewTLSServer(to)
				defer server.Close()
				roots := x509.NewCertPool()
				roots.AddCert(server.Certificate())
				sink, err := billing.New(billing.Config{URL: server.URL + path, Format: format, Token: receiver.Token, RootCAs: roots})
				if err != nil {
					t.Fatal(err)
				}
				defer sink.Close()
				var refused []meter.Refusal
				for range 100 {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					giveUp.Store(cancel)
					if refused, err = sink.Send(ctx, all); err == nil {
						break
					}
				}
				if err != nil || len(refused) != 1 || refused[0].Event.Subject != receiver.Refused {
					t.Fatalf("refused: %+v, %v", refused, err)
				}
				want := map[string]string{"a&b=c p_tokens": "9007199254740992", "ann p_tokens": "66", "ann p_price": "1/4"}
				if format == billing.Stripe {
					want["ann p_price"] = "250000000"
				}
				if got, changed := to.Totals(); !cmp.Equal(got, want) || changed != nil {
					t.Errorf("the receiver has %v; changed: %q", got, changed)
				}
			})
		}
	}
}

// TestWrongSettings: a wrong token or path loses no event, and no error has a secret.
func TestWrongSettings(t *testing.T) {
	server := httptest.NewServer(new(receiver.Server))
	defer server.Close()
	for _, cfg := range []billing.Config{
		{URL: server.URL + receiver.OpenMeter, Token: "hush"}, {URL: server.URL + "/elsewhere?key=hush", Token: receiver.Token},
		{URL: strings.Replace(server.URL, "http:", "https:", 1) + "?key=hush"}, {URL: "hush"}, {URL: server.URL, Format: "xml"},
	} {
		sink, err := billing.New(cfg)
		if err == nil {
			_, err = sink.Send(t.Context(), events(t))
			sink.Close()
		}
		if err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%+v: %v", cfg, err)
		}
	}
}
