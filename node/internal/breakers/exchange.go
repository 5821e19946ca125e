package breakers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/node/internal/clock"
	"github.com/drossel-dev/drossel/transport"
)

const (
	compareInterval = time.Second
	exchangeTimeout = time.Second
	// batch is how many changes a call carries: so many of the largest fit in.
	batch = 32
)

// ErrOlder says that a node is of a version that knows no breakers.
var ErrOlder = errors.New("it is of an earlier version, which knows no breakers and goes on admitting: update it")

// message is what two nodes tell each other.
type message struct {
	Digest   uint64    `json:"digest"` // of all that the sender has
	Breakers []Breaker `json:"breakers,omitempty"`
}

// Run compares with one peer after the other until ctx ends.
func (s *Syncer) Run(ctx context.Context) {
	clock.Poll(ctx, compareInterval, func() {
		s.compareWithOne(ctx)
		s.Keep()
	})
}

// compareWithOne compares with a random peer that knows breakers.
func (s *Syncer) compareWithOne(ctx context.Context) {
	peers := s.connected()
	for _, i := range rand.Perm(len(peers)) {
		if err := s.exchange(ctx, peers[i], nil); !errors.Is(err, ErrOlder) {
			return
		}
	}
}

// Learn compares with all connected peers, so that a node that starts does not admit what the cluster denies. It waits up to 1 s.
func (s *Syncer) Learn(ctx context.Context) { s.Compare(ctx, s.connected()) }

func (s *Syncer) connected() []string {
	return slices.DeleteFunc(slices.Collect(s.cfg.Peers.IDs()), func(id string) bool { return !s.cfg.Peers.IsUp(id) })
}

// Compare exchanges breakers with these peers, and returns those that could not be asked, with the reason. It waits up to 1 s.
func (s *Syncer) Compare(ctx context.Context, peers []string) (lack map[string]error) {
	return askAll(peers, func(id string) error { return s.exchange(ctx, id, nil) })
}

// spread sends a change to peers. outbid says that one of them had a change that wins over it. A change that is made while a slow peer is awaited is
// later than this one, and does not count as that.
func (s *Syncer) spread(ctx context.Context, b Breaker, peers []string) (lack map[string]error, outbid bool) {
	var first sync.Once
	var lost atomic.Bool
	lack = askAll(peers, func(id string) error {
		err := s.exchange(ctx, id, []Breaker{b})
		if err == nil {
			first.Do(func() {
				now, _ := s.Of(b.Policy)
				lost.Store(now.after(b))
			})
		}
		return err
	})
	return lack, lost.Load()
}

// askAll asks all peers at once, and returns the errors.
func askAll(peers []string, ask func(id string) error) map[string]error {
	var asking sync.WaitGroup
	var mu sync.Mutex // guards failed
	failed := make(map[string]error)
	for _, id := range peers {
		asking.Go(func() {
			if err := ask(id); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failed[id] = err
			}
		})
	}
	asking.Wait()
	return failed
}

// exchange sends changes to a peer, and then what else it lacks. It takes in what this node lacks.
func (s *Syncer) exchange(ctx context.Context, id string, changes []Breaker) error {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	for {
		own := message{s.book.Load().digest, changes[:min(len(changes), batch)]}
		its, err := s.call(ctx, id, own)
		if err != nil || its.Digest == own.Digest {
			return err
		}
		s.add(its.Breakers)
		if changes = new(book).with(its.Breakers).newer(s.All()); len(changes) == 0 {
			return nil
		}
	}
}

func (s *Syncer) call(ctx context.Context, id string, own message) (its message, err error) {
	body, err := json.Marshal(own)
	if err != nil {
		return its, err
	}
	switch body, err = s.cfg.Peers.Call(ctx, id, transport.ShareBreakers, body); {
	case err == nil:
		err = json.Unmarshal(body, &its)
	case strings.Contains(err.Error(), "does not know call"):
		err = ErrOlder
	default:
		err = fmt.Errorf("it has not answered, and catches up when it is reached: %w", err)
	}
	return its, err
}

// Serve answers a peer.
func (s *Syncer) Serve(body []byte) ([]byte, error) {
	var its message
	if err := json.Unmarshal(body, &its); err != nil {
		return nil, fmt.Errorf("breakers of another node: %w", err)
	}
	if s.add(its.Breakers) {
		s.Keep()
	}
	k := s.book.Load()
	own := message{Digest: k.digest}
	if own.Digest != its.Digest {
		own.Breakers = k.all()
	}
	return json.Marshal(own)
}
