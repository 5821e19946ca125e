package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A session has the current client. A kgo.Client keeps some errors after their cause is gone, such as the
// ID of a deleted topic or the refusal of a producer ID, so it is replaced after a failure.
type session struct {
	options []kgo.Opt

	mu      sync.Mutex
	current *client // nil after a reset
	closed  bool
}

type client struct {
	*kgo.Client
	failures *connectFailures
}

// open returns the current client, and creates one if necessary.
func (s *session) open() (*client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, kgo.ErrClientClosed
	}
	if s.current == nil {
		failures := &connectFailures{byBroker: make(map[int32]error)}
		c, err := kgo.NewClient(append(s.options, kgo.WithHooks(failures))...)
		if err != nil {
			return nil, err
		}
		s.current = &client{c, failures}
	}
	return s.current, nil
}

// ping checks that a broker answers. If none does, the next attempt starts with the seeds.
func (s *session) ping(ctx context.Context) error {
	c, err := s.open()
	if err != nil {
		return err
	}
	if err := c.Ping(ctx); err != nil {
		s.reset()
		return c.failures.explain(err)
	}
	return nil
}

// reset closes the current client, which fails its unconfirmed records.
func (s *session) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil {
		s.current.Close()
		s.current = nil
	}
}

func (s *session) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.reset()
}

// connectFailures records why brokers are unreachable, which a producer retries without reporting.
type connectFailures struct {
	mu       sync.Mutex
	byBroker map[int32]error
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (f *connectFailures) OnBrokerConnect(b kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case b.NodeID < 0: // a seed, whose error Ping returns
	case errors.Is(err, context.Canceled):
	case err == nil:
		delete(f.byBroker, b.NodeID)
	default:
		f.byBroker[b.NodeID] = fmt.Errorf("cannot connect to broker %d at %s, the address in its advertised.listeners: %w",
			b.NodeID, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)), err)
	}
}

// explain adds the first unreachable broker to err.
func (f *connectFailures) explain(err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.byBroker) == 0 {
		return err
	}
	return fmt.Errorf("%w; %w", err, f.byBroker[slices.Min(slices.Collect(maps.Keys(f.byBroker)))])
}
