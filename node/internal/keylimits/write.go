package keylimits

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport"
)

const (
	// ownerTimeout is how long Set and Get wait for an owner that can be reached. After a cut of some seconds TCP sends again what was lost only
	// when as much time has passed once more, up to 3.2 s.
	ownerTimeout = 4 * time.Second
	ownerRetry   = 20 * time.Millisecond
	// copyTimeout is how long Set waits for copies. Owners send what has changed every 100 ms.
	copyTimeout = time.Second
	copyRetry   = 50 * time.Millisecond
)

// Limits are the key overrides of a node. Make them with New. All methods are safe for concurrent use.
type Limits struct {
	cfg       Config
	numbering sync.Mutex // held while new overrides get their numbers
	writer    diskWriter
	offers    offers
}

// The bodies of these calls are binary, except for a listRequest.
var (
	setCall  = cluster.Call[[]byte, []byte]{Method: transport.SetEntries, Slow: true}
	getCall  = cluster.Call[[]byte, []byte]{Method: transport.GetEntries}
	listCall = cluster.Call[listRequest, []byte]{Method: transport.ListEntries}
)

// New returns Limits that have no goroutines until Run is called.
func New(cfg Config) *Limits {
	l := &Limits{cfg: cfg, writer: newDiskWriter(), offers: newOffers()}
	setCall.Handle(cfg.Mux, l.serveSet)
	getCall.Handle(cfg.Mux, l.serveGet)
	listCall.Handle(cfg.Mux, l.serveList)
	return l
}

// Set sends overrides to the owners of their keys. An override with number 0 is new: its owner numbers it, and Set changes all accordingly. One
// without a text removes what the key has. The results have the order of all. Each override is set or not, whatever becomes of the others;
// errors wrap policy.ErrUnavailable.
//
// Set waits up to 4 s for owners that cannot be reached, then up to 1 s for a copy at another node.
func (l *Limits) Set(ctx context.Context, all []transport.Entry) []policy.KeyResult {
	b := newBatch(all)
	open := b.indexes()
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	l.retry(ctx, ownerRetry, func() bool {
		open = l.send(ctx, b, open)
		return len(open) == 0
	})
	for _, i := range open {
		b.results[i].Err = fmt.Errorf("%w: no node decides for the key now, or it can't be reached: try again", policy.ErrUnavailable)
	}
	l.awaitCopies(ctx, b)
	return b.results
}

// stampNow is the number of a stamp that its owner has yet to replace by the time. Older owners keep it, so
// the stamp has no effect there.
const stampNow = 1

// Stamp returns an entry that records when an override gave a key a limit, or another window of it. Refunds
// of earlier checks leave that limit out. id is the cluster.Sibling of the key for the limit's tag. A stamp
// has the form of a removed override, so it is copied, stored and forgotten like one.
func Stamp(id bucket.ID) transport.Entry { return transport.Entry{ID: id, Number: stampNow} }

// SetNamed does what Set does, and keeps the names of the keys for List. They have the order of all. The
// stamps are set after the overrides.
func (l *Limits) SetNamed(
	ctx context.Context, all []transport.Entry, keys []policy.ListedKey, stamps ...transport.Entry,
) []policy.KeyResult {
	both := make([]transport.Entry, 0, 2*len(all)+len(stamps))
	for i, o := range all {
		both = append(both, o, l.nameEntry(o, &keys[i]))
	}
	results := make([]policy.KeyResult, len(all))
	both = append(both, stamps...)
	for i, r := range l.Set(ctx, both)[:2*len(all)] {
		if i%2 == 0 { // a key without a name is set all the same
			results[i/2], all[i/2].Number = r, both[i].Number
		}
	}
	return results
}

// GetAll asks the owners of several keys for their overrides, at the same time. Those of owners that can't be reached are not in the result.
func (l *Limits) GetAll(ctx context.Context, ids []bucket.ID) map[bucket.ID]transport.Entry {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	found := make(map[bucket.ID]transport.Entry, len(ids))
	l.retry(ctx, ownerRetry, func() bool {
		byOwner := make(map[target][]transport.Entry)
		for _, id := range ids {
			if _, known := found[id]; known {
				continue
			}
			peer, self := l.cfg.Routes.Owner(l.cfg.Partition(id))
			to := target{peer, self}
			byOwner[to] = append(byOwner[to], transport.Entry{ID: id})
		}
		var mu sync.Mutex // guards found
		var asking sync.WaitGroup
		for to, keys := range byOwner {
			asking.Go(func() {
				for len(keys) > 0 {
					fit := transport.FitEntries(keys)
					answer, _ := l.getFrom(ctx, to, keys[:fit]) // what is missing is asked for again
					mu.Lock()
					for _, o := range answer {
						found[o.ID] = o
					}
					mu.Unlock()
					keys = keys[fit:]
				}
			})
		}
		asking.Wait()
		return !slices.ContainsFunc(ids, func(id bucket.ID) bool { _, known := found[id]; return !known })
	})
	return found
}

// Get asks the owner of a key for its override, which has no text if there is none. The error wraps policy.ErrUnavailable.
func (l *Limits) Get(ctx context.Context, id bucket.ID) (override transport.Entry, owner string, err error) {
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	var answer []transport.Entry
	done := l.retry(ctx, ownerRetry, func() bool {
		var err error
		owner, answer, err = l.get(ctx, id)
		return err == nil && len(answer) == 1
	})
	if !done {
		return override, "", fmt.Errorf("%w: the node that decides for the key can't be reached: try again", policy.ErrUnavailable)
	}
	return answer[0], owner, nil
}

func (l *Limits) get(ctx context.Context, id bucket.ID) (owner string, answer []transport.Entry, err error) {
	peer, self := l.cfg.Routes.Owner(l.cfg.Partition(id))
	from := target{peer, self}
	answer, err = l.getFrom(ctx, from, []transport.Entry{{ID: id}})
	return l.nameOf(from), answer, err
}

// getFrom asks an owner for the overrides of some of its keys.
func (l *Limits) getFrom(ctx context.Context, from target, keys []transport.Entry) ([]transport.Entry, error) {
	switch {
	case from.self:
		return l.read(slices.Clone(keys))
	case from.peer == "":
		return nil, errNotOwner
	}
	reply, err := getCall.Ask(ctx, l.cfg.Peers, from.peer, transport.AppendEntries(nil, keys))
	if err != nil {
		return nil, err
	}
	return transport.DecodeEntries(reply)
}

// retry calls do until it returns true: at intervals, and at once when routes change. It returns false if ctx ends first.
func (l *Limits) retry(ctx context.Context, interval time.Duration, do func() (done bool)) bool {
	for {
		changed := l.cfg.Routes.Changed()
		if do() {
			return true
		}
		next := time.NewTimer(interval)
		select {
		case <-ctx.Done():
			next.Stop()
			return false
		case <-changed:
		case <-next.C:
		}
		next.Stop()
	}
}

// batch is some overrides on their way to their owners, and what has become of each.
type batch struct {
	overrides []transport.Entry
	results   []policy.KeyResult
}

func newBatch(overrides []transport.Entry) batch {
	return batch{overrides, make([]policy.KeyResult, len(overrides))}
}

func (b batch) indexes() []int {
	all := make([]int, len(b.overrides))
	for i := range all {
		all[i] = i
	}
	return all
}

// target is the owner of a partition as Routes.Owner returns it.
type target struct {
	peer string
	self bool
}

// send sends those overrides of a batch that some lists to their owners, to all owners at the same time. It returns the indexes of those
// that were not taken.
func (l *Limits) send(ctx context.Context, b batch, some []int) (open []int) {
	byOwner := make(map[target][]int)
	for _, i := range some {
		peer, self := l.cfg.Routes.Owner(l.cfg.Partition(b.overrides[i].ID))
		if peer == "" && !self {
			open = append(open, i)
			continue
		}
		to := target{peer, self}
		byOwner[to] = append(byOwner[to], i)
	}
	var mu sync.Mutex // guards open, and the batch while it is changed
	var sending sync.WaitGroup
	for to, its := range byOwner {
		sending.Go(func() {
			all := make([]transport.Entry, len(its))
			for j, i := range its {
				all[j] = b.overrides[i]
			}
			for len(its) > 0 {
				fit := transport.FitEntries(all)
				results, err := l.sendTo(ctx, to, all[:fit])
				mu.Lock()
				for j, i := range its[:fit] {
					if err != nil || results[j].Status == transport.EntryNotOwner {
						open = append(open, i)
					} else {
						b.note(i, l.nameOf(to), &results[j])
					}
				}
				mu.Unlock()
				its, all = its[fit:], all[fit:]
			}
		})
	}
	sending.Wait()
	return open
}

func (l *Limits) nameOf(to target) string {
	if to.self {
		return l.cfg.Name
	}
	return to.peer
}

// note records the answer of an owner.
func (b batch) note(i int, owner string, answer *transport.EntryResult) {
	if o := &b.overrides[i]; o.Number == 0 || *o == Stamp(o.ID) {
		b.overrides[i].Number = answer.Number // so that sending it again does not make it newer than a change by somebody else
	}
	r := &b.results[i]
	if r.Owner = owner; r.Number == 0 {
		r.Number = answer.Number
	}
	r.Kept, r.Copied = r.Kept || answer.Kept, r.Copied || answer.Copied
	if answer.Status == transport.EntryFull {
		r.Err = fmt.Errorf("%w: node %s has no memory for more: raise TableBytes (--table-bytes)", policy.ErrUnavailable, owner)
	}
}

// errShortReply means that a node has not answered for each override.
var errShortReply = errors.New("a reply about other entries")

func (l *Limits) sendTo(ctx context.Context, to target, overrides []transport.Entry) ([]transport.EntryResult, error) {
	if to.self {
		return l.take(overrides), nil
	}
	reply, err := setCall.Ask(ctx, l.cfg.Peers, to.peer, transport.AppendEntries(nil, overrides))
	if err != nil {
		return nil, err
	}
	results, err := transport.DecodeEntryResults(reply)
	if err == nil && len(results) != len(overrides) {
		err = errShortReply
	}
	return results, err
}

// awaitCopies waits until another node has a copy of each override that was set, if there is another node. It sends them again, which changes
// nothing, because the answer says whether there is a copy.
func (l *Limits) awaitCopies(ctx context.Context, b batch) {
	if !l.cfg.Routes.HasCopies() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	l.retry(ctx, copyRetry, func() bool {
		var open []int
		for i := range b.results {
			if r := &b.results[i]; r.Err == nil && !r.Copied {
				open = append(open, i)
			}
		}
		if len(open) > 0 {
			l.send(ctx, b, open)
		}
		return len(open) == 0
	})
}
