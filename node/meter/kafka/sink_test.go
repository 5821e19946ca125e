package kafka_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/kafka"
)

func broker(t *testing.T, options ...kfake.Opt) *kfake.Cluster {
	c, err := kfake.NewCluster(append(options, kfake.NumBrokers(1), kfake.SeedTopics(1, "usage"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func sinkOf(t *testing.T, url string, roots *x509.CertPool) *kafka.Sink {
	cfg, err := kafka.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	if cfg.TLS != nil {
		cfg.TLS.RootCAs = roots
	}
	s, err := kafka.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func event(n int) meter.Event {
	return meter.Event{ID: fmt.Sprint(n), Subject: fmt.Sprint("customer-", n), JSON: fmt.Appendf(nil, `{"id":"%d"}`, n)}
}

// TestOnceInTheTopic has the broker stall until the sender gives up, and then break the connection.
func TestOnceInTheTopic(t *testing.T) {
	c := broker(t)
	ctx, done := context.WithTimeout(t.Context(), time.Minute)
	defer done()
	first, giveUp := context.WithCancel(ctx)
	defer giveUp()
	gaveUp := make(chan struct{})
	c.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		var batch kmsg.RecordBatch
		produce := r.(*kmsg.ProduceRequest)
		if err := batch.ReadFrom(produce.Topics[0].Partitions[0].Records); err != nil || produce.Acks != -1 || batch.ProducerID < 0 {
			t.Errorf("acks %d, producer %d, %v: want all acknowledgements, and an idempotent producer", produce.Acks, batch.ProducerID, err)
		}
		giveUp()
		<-gaveUp
		return nil, errors.New("the connection breaks"), true
	})
	sink, events := sinkOf(t, "kafka://"+c.ListenAddrs()[0]+"/usage", nil), []meter.Event{event(0), event(1), event(2)}
	if _, err := sink.Send(first, events[:2]); err == nil {
		t.Error("events that the broker has not confirmed count as delivered")
	}
	close(gaveUp)
	for _, some := range [][]meter.Event{events[:2], events[2:]} {
		if _, err := sink.Send(ctx, some); err != nil {
			t.Fatal(err)
		}
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumeTopics("usage"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	var records []*kgo.Record
	for len(records) < len(events) && ctx.Err() == nil {
		records = append(records, reader.PollFetches(ctx).Records()...)
	}
	if len(records) != len(events) {
		t.Fatalf("the topic has %d records, want %d", len(records), len(events))
	}
	for i, r := range records {
		if string(r.Key) != events[i].Subject || string(r.Value) != string(events[i].JSON) || !strings.HasPrefix(string(r.Headers[0].Value), "application/cloudevents+json") {
			t.Errorf("record %d: %s %s %s", i, r.Key, r.Value, r.Headers)
		}
	}
}

func TestTLSAndSASL(t *testing.T) {
	certified := httptest.NewTLSServer(nil) // for its certificate
	certified.Close()
	roots := x509.NewCertPool()
	roots.AddCert(certified.Certificate())
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		c := broker(t, kfake.TLS(&tls.Config{Certificates: certified.TLS.Certificates}), kfake.EnableSASL(), kfake.Superuser(mechanism, "ann", "right"))
		for _, password := range []string{"right", "wrong"} {
			sink := sinkOf(t, "kafkas://ann:"+password+"@"+c.ListenAddrs()[0]+"/usage?sasl="+mechanism, roots)
			if _, err := sink.Send(t.Context(), []meter.Event{event(0)}); (err == nil) != (password == "right") {
				t.Errorf("%s with the %s password: %v", mechanism, password, err)
			}
		}
	}
}

func TestWrongURLs(t *testing.T) {
	for _, url := range []string{"kafka://ann:hush@127.0.0.1", "kafka:///usage", "http://127.0.0.1/usage", "kafka://127.0.0.1/usage?password=hush", "kafka://hush\n"} {
		if _, err := kafka.ParseURL(url); err == nil || strings.Contains(err.Error(), "hush") {
			t.Errorf("%q: %v", url, err)
		}
	}
}
