package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/drossel-dev/drossel/node/meter"
	"github.com/drossel-dev/drossel/node/meter/internal/triage"
)

// Config configures a Sink. Brokers and Topic are required.
type Config struct {
	// Brokers are the seed brokers, each as HOST:PORT.
	Brokers []string
	Topic   string
	// TLS is nil for unencrypted connections. Set its Certificates for mutual TLS.
	TLS *tls.Config
	// User and Password are the SASL credentials. SASL is off if User is empty. Mechanism is
	// "plain" (the default), "scram-sha-256" or "scram-sha-512".
	User, Password, Mechanism string
	// Compression is "snappy" (the default), "gzip", "lz4", "zstd" or "none".
	Compression string
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

var errURL = errors.New("want kafka://HOST:PORT/TOPIC, or kafkas:// for TLS; USER@ before the host and " +
	"?sasl=MECHANISM for SASL; ?addr=HOST:PORT for more brokers; ?compression=CODEC")

// ParseURL parses
// kafka://USER:PASSWORD@HOST:PORT/TOPIC?addr=HOST:PORT&sasl=MECHANISM&compression=CODEC, or
// kafkas:// for TLS. The error never includes the URL, which may contain a password.
func ParseURL(text string) (cfg Config, err error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "kafka" && u.Scheme != "kafkas" || u.Host == "" || len(u.Path) < 2 {
		return cfg, errURL
	}
	cfg = Config{Brokers: strings.Split(u.Host, ","), Topic: u.Path[1:], User: u.User.Username()}
	cfg.Password, _ = u.User.Password()
	if u.Scheme == "kafkas" {
		cfg.TLS = new(tls.Config)
	}
	for name, values := range u.Query() {
		switch name {
		case "addr":
			cfg.Brokers = append(cfg.Brokers, values...)
		case "sasl":
			cfg.Mechanism = values[0]
		case "compression":
			cfg.Compression = values[0]
		default:
			return Config{}, errURL
		}
	}
	return cfg, nil
}

// Sink is a meter.Sink that produces to Kafka. Create one with New.
type Sink struct {
	session *session
	state   triage.State
	// inFlight has the unconfirmed records, by event ID. An idempotent producer cannot cancel a
	// record, so after a timeout the next Send waits for it instead of producing it again.
	inFlight map[string]*outcome
}

type outcome struct {
	done chan struct{}
	err  error
}

// New returns a sink. It does not connect yet.
func New(cfg Config) (*Sink, error) {
	if len(cfg.Brokers) == 0 || cfg.Topic == "" {
		return nil, errors.New("want brokers and a topic")
	}
	codec, ok := codecs[strings.ToLower(cmp.Or(cfg.Compression, "snappy"))]
	if !ok {
		return nil, fmt.Errorf("the compression is %q, want none, gzip, snappy, lz4 or zstd", cfg.Compression)
	}
	options := []kgo.Opt{
		kgo.ProducerBatchCompression(codec, kgo.NoCompression()),
		kgo.SeedBrokers(cfg.Brokers...), kgo.DefaultProduceTopic(cfg.Topic), kgo.ClientID("drossel"),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(time.Second), // find a new partition leader quickly
	}
	if cfg.TLS != nil {
		options = append(options, kgo.DialTLSConfig(cfg.TLS))
	}
	switch mechanism := strings.ToLower(cmp.Or(cfg.Mechanism, "plain")); {
	case strings.HasPrefix(mechanism, "oauth"):
		return nil, errors.New("OAuth is not supported: use a client certificate, or SASL with a password")
	case cfg.User == "" && cfg.Mechanism+cfg.Password != "":
		return nil, errors.New("SASL needs a user")
	case cfg.User == "":
	case mechanism == "plain":
		options = append(options, kgo.SASL(plain.Auth{User: cfg.User, Pass: cfg.Password}.AsMechanism()))
	case mechanism == "scram-sha-256":
		options = append(options, kgo.SASL(scram.Auth{User: cfg.User, Pass: cfg.Password}.AsSha256Mechanism()))
	case mechanism == "scram-sha-512":
		options = append(options, kgo.SASL(scram.Auth{User: cfg.User, Pass: cfg.Password}.AsSha512Mechanism()))
	default:
		return nil, fmt.Errorf("the SASL mechanism is %q, want plain, scram-sha-256 or scram-sha-512", cfg.Mechanism)
	}
	s := &Sink{session: &session{options: options}, inFlight: make(map[string]*outcome)}
	if _, err := s.session.open(); err != nil {
		return nil, err
	}
	return s, nil
}

// Close closes the connections.
func (s *Sink) Close() { s.session.close() }

var headers = []kgo.RecordHeader{{Key: "content-type", Value: []byte("application/cloudevents+json; charset=UTF-8")}}

// Send implements meter.Sink.
func (s *Sink) Send(ctx context.Context, events []meter.Event) ([]meter.Refusal, error) {
	if len(s.inFlight) == 0 {
		if err := s.session.ping(ctx); err != nil { // a producer would retry forever and hide the cause
			return nil, err
		}
	}
	return s.state.Batches(s, events, func(batch []meter.Event) (map[int]triage.Answer, *triage.Answer) {
		return s.produce(ctx, batch)
	})
}

// produce sends events and reports which of them the brokers have confirmed. It never attributes an
// error to a single event, because one invalid record fails all that are buffered for its
// partition.
func (s *Sink) produce(ctx context.Context, events []meter.Event) (map[int]triage.Answer, *triage.Answer) {
	client, err := s.session.open()
	if err != nil {
		return nil, &triage.Answer{Err: err}
	}
	for _, e := range events {
		if s.inFlight[e.ID] == nil {
			o := &outcome{done: make(chan struct{})}
			s.inFlight[e.ID] = o
			record := &kgo.Record{Key: []byte(e.Subject), Value: e.JSON, Headers: headers}
			client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
				o.err = err
				close(o.done)
			})
		}
	}
	each, rest := make(map[int]triage.Answer), triage.Answer{Kind: triage.Accepted}
	for i, e := range events {
		o := s.inFlight[e.ID]
		if o == nil { // the batch has this ID twice, and the first copy stands for both
			continue
		}
		select {
		case <-ctx.Done():
			err := fmt.Errorf("the brokers have not confirmed the events: %w", ctx.Err())
			return each, &triage.Answer{Err: client.failures.explain(err)}
		case <-o.done:
		}
		delete(s.inFlight, e.ID)
		if o.err == nil {
			each[i] = triage.Answer{Kind: triage.Accepted}
		} else if rest.Kind != triage.Unavailable {
			rest = classify(o.err)
		}
	}
	if rest.Kind == triage.Unavailable || rest.Kind == triage.Failed {
		rest.Err = client.failures.explain(rest.Err)
		s.session.reset()
	}
	return each, &rest
}

func classify(err error) triage.Answer {
	a := triage.Answer{Kind: triage.Unavailable, Err: err}
	switch code, _ := errors.AsType[*kerr.Error](err); code {
	case kerr.InvalidRecord, kerr.MessageTooLarge, kerr.RecordListTooLarge:
		a.Kind = triage.Invalid
	case kerr.CorruptMessage, kerr.UnknownServerError:
		a.Kind = triage.Failed
	case kerr.UnknownTopicOrPartition:
		a.Err = fmt.Errorf("%w Create the topic: Drossel does not", err)
	case kerr.UnsupportedCompressionType, kerr.UnsupportedForMessageFormat:
		a.Err = fmt.Errorf("%w Try ?compression=none in the sink's URL", err)
	}
	return a
}
