package tokensync

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/drossel-dev/drossel/node/internal/clock"
	"github.com/drossel-dev/drossel/transport"
	"github.com/drossel-dev/drossel/transport/access"
)

// message is what two nodes tell each other.
type message struct {
	Digest  access.Hash     `json:"digest"` // of all that the sender has
	Records []access.Record `json:"records,omitempty"`
}

// batch is how many tokens a call carries: so many of the largest fit in.
const batch = 32

// exchange sends records to a peer, and then what else it turns out to lack. It takes in what this node lacks.
func (s *Syncer) exchange(ctx context.Context, id string, records []access.Record) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for {
		some := records[:min(len(records), batch)]
		records = records[len(some):]
		its, err := s.call(ctx, id, some)
		if err != nil {
			return err
		}
		s.add(its.Records)
		s.met.Store(true)
		if len(records) > 0 {
			continue
		}
		if its.Digest == s.Book().Digest() {
			return nil
		}
		if records = s.Book().Missing(its.Records); len(records) == 0 {
			return nil // it has all that this node has
		}
	}
}

func (s *Syncer) call(ctx context.Context, id string, records []access.Record) (its message, err error) {
	body, err := json.Marshal(message{s.Book().Digest(), records})
	if err != nil {
		return its, err
	}
	reply, err := s.cfg.Peers.Call(ctx, id, transport.ShareTokens, body)
	if err == nil {
		return its, json.Unmarshal(reply, &its)
	}
	if !strings.Contains(err.Error(), "does not know call") {
		return its, err
	}
	if _, named := s.older.LoadOrStore(id, true); !named && !s.Book().IsEmpty() {
		s.cfg.Logger.Warn("another node is of a version that knows no tokens: it lets in everybody who reaches it until it is updated", "peer", id)
	}
	s.met.Store(true)
	return its, ErrOlder
}

// Serve answers a peer.
func (s *Syncer) Serve(body []byte) ([]byte, error) {
	var its message
	if err := json.Unmarshal(body, &its); err != nil {
		return nil, fmt.Errorf("tokens of another node: %w", err)
	}
	s.add(its.Records)
	own := message{Digest: s.Book().Digest()}
	if own.Digest == its.Digest {
		s.met.Store(true)
	} else {
		own.Records = s.Book().Records()
	}
	return json.Marshal(own)
}

// exchangeAll exchanges with all peers at once, and returns those that could not be asked.
func (s *Syncer) exchangeAll(ctx context.Context, records []access.Record) map[string]error {
	var asking sync.WaitGroup
	var mu sync.Mutex
	lack := make(map[string]error)
	for id := range s.cfg.Peers.IDs() {
		asking.Go(func() {
			if err := s.exchange(ctx, id, records); err != nil {
				mu.Lock()
				defer mu.Unlock()
				lack[id] = err
			}
		})
	}
	asking.Wait()
	return lack
}

// Run exchanges tokens with the peers until ctx ends.
func (s *Syncer) Run(ctx context.Context) {
	ticks := clock.NewTicker(compareInterval)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.spread:
			s.exchangeAll(ctx, nil)
		case <-ticks.C:
			ticks.Next()
			if ids := slices.Collect(s.cfg.Peers.IDs()); len(ids) > 0 {
				id := ids[rand.IntN(len(ids))]
				if err := s.exchange(ctx, id, nil); err != nil {
					s.cfg.Logger.Debug("tokens could not be compared", "peer", id, "error", err)
				}
			}
		}
	}
}

// Learn asks the peers for their tokens, so that a node that starts does not let in whom the cluster keeps out. It returns after the first answer,
// after 3 s, or at once if no peer is connected.
func (s *Syncer) Learn(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, learnTimeout)
	defer cancel()
	err := clock.Await(ctx, pollInterval, func() bool {
		if !s.connected() {
			return true
		}
		s.exchangeAll(ctx, nil)
		return s.met.Load()
	})
	if err != nil {
		s.cfg.Logger.Warn("no other node has said which tokens callers may use: this one begins with those it has; "+
			"no action is needed: it catches up when one answers", "error", err)
	}
}

func (s *Syncer) connected() bool {
	for id := range s.cfg.Peers.IDs() {
		if s.cfg.Peers.IsUp(id) {
			return true
		}
	}
	return false
}
