package webhook

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/drossel-dev/drossel/node/meter"
)

// Config configures a Sender. Dir, URL and Secrets are required.
type Config struct {
	// Dir is the directory for undelivered notifications. Each node needs its own, and must use the same one
	// after a restart. It must not be the directory of a meter.
	Dir string
	// URL is the endpoint to which notifications are posted.
	URL string
	// Secrets has the signing secret: "whsec_" and 24 to 64 random bytes in base64. During a rotation it has
	// several, separated by white space, and each signs every request.
	Secrets string
	// SpoolBytes bounds the size of the undelivered notifications on disk. Default: 256 MiB.
	SpoolBytes int64
	// Transport sends the requests. By default the system's CAs and the proxy of the environment apply.
	Transport http.RoundTripper
	// Logger receives errors that need an operator's attention. Default: slog.Default().
	Logger *slog.Logger
}

// Validate reports everything that is wrong with the configuration. The error quotes neither the secrets
// nor the URL, which may contain one.
func (c Config) Validate() error {
	var errs []error
	if c.Dir == "" {
		errs = append(errs, errors.New("webhook: Dir (--webhook-dir) is empty, want a directory for the spool"))
	}
	if u, err := url.Parse(c.URL); err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		errs = append(errs, errors.New("webhook: URL (--webhook-url): want a URL such as https://HOST/PATH"))
	}
	if _, err := newSigner(c.Secrets); err != nil {
		errs = append(errs, fmt.Errorf("webhook: Secrets (--webhook-secret-file): %w", err))
	}
	if c.SpoolBytes < 0 {
		errs = append(errs, fmt.Errorf("webhook: SpoolBytes is %d, want more than 0", c.SpoolBytes))
	}
	return errors.Join(errs...)
}

// A Sender delivers notifications at least once. Create one with Open. It is safe for concurrent use.
type Sender struct {
	dir   string
	sink  sink
	queue *meter.Queue
}

// Open opens the directory and starts delivering what an earlier process left there. It fails if another
// process is using the directory.
func Open(cfg Config) (*Sender, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Transport == nil {
		cfg.Transport = &http.Transport{Proxy: http.ProxyFromEnvironment, IdleConnTimeout: 30 * time.Second}
	}
	s := &Sender{dir: cfg.Dir, sink: sink{url: cfg.URL, client: http.Client{
		Transport: cfg.Transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}}
	err := s.SetSecrets(cfg.Secrets)
	if err == nil {
		s.queue, err = meter.OpenQueue(meter.Config{
			Dir: cfg.Dir, Sink: &s.sink, SpoolBytes: cmp.Or(cfg.SpoolBytes, 256<<20), Logger: cfg.Logger,
		}, "threshold notifications", parse)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

// SetSecrets replaces Config.Secrets, also for the notifications that are waiting. After an error the
// previous secrets stay in use.
func (s *Sender) SetSecrets(secrets string) error {
	signer, err := newSigner(secrets)
	if err == nil {
		s.sink.signer.Store(&signer)
	}
	return err
}

// Send writes events to disk, and delivers them in the background. After an error none of them is
// delivered, unless a disk that hung completes the write.
func (s *Sender) Send(events ...Event) error {
	if len(events) == 0 {
		return nil
	}
	lines := make([][]byte, len(events))
	for i, e := range events {
		if !isValidID(e.ID) {
			return errID
		}
		var err error
		if lines[i], err = json.Marshal(e); err != nil {
			return err
		}
	}
	return s.queue.Put(lines)
}

// Dir returns Config.Dir. The node keeps a journal of the keys that it watches there.
func (s *Sender) Dir() string { return s.dir }

// Stats returns the statistics of the spool.
func (s *Sender) Stats() meter.Stats { return s.queue.Stats() }

// Close delivers notifications until the spool is empty, the receiver fails, or ctx is done. It returns an
// error if some remain, which are delivered after the next Open.
func (s *Sender) Close(ctx context.Context) error {
	defer s.sink.client.CloseIdleConnections()
	if err := s.queue.Close(ctx); err != nil {
		return fmt.Errorf("not all threshold notifications are delivered: start a node on %s again: %w", s.dir, err)
	}
	return nil
}
