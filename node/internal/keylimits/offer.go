package keylimits

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/clock"
	"github.com/drossel-dev/drossel/transport"
)

const (
	// saveInterval is how often copies of overrides are written to disk. Owners write their own at once.
	saveInterval = 200 * time.Millisecond
	// readAtOnce is how many overrides are read from disk at a time.
	readAtOnce = 4096
	// restoreTimeout is how long Restore waits.
	restoreTimeout = 3 * time.Second
	offerTimeout   = time.Second
	// Overrides that were not taken are offered again after a pause of offerPause times as long as the offer took, so that at most 5 % of the
	// time is spent on them. The pause has bounds.
	offerPause    = 20
	minOfferPause = 100 * time.Millisecond
	maxOfferPause = 10 * time.Second
	// offerAllInterval is far less than table.RemovedFor. So a node deletes its copy of a removed override while the owner still knows that
	// it was removed.
	offerAllInterval = 24 * time.Hour
)

// partitionSet is a set of partitions.
type partitionSet map[int]bool

// offers are the partitions whose overrides on disk have to be offered to their owners.
type offers struct {
	begin    chan struct{} // closed by Restore
	restored chan struct{} // closed when all overrides were taken for the first time
	wake     chan struct{}

	mu    sync.Mutex
	asked partitionSet // by Offer
}

func newOffers() offers {
	return offers{
		begin: make(chan struct{}), restored: make(chan struct{}), wake: make(chan struct{}, 1), asked: make(partitionSet),
	}
}

// Run writes overrides to disk and offers those on disk to their owners until ctx ends. All its goroutines have ended when it returns.
func (l *Limits) Run(ctx context.Context) {
	if l.cfg.Store == nil {
		return
	}
	var running sync.WaitGroup
	running.Go(func() { l.saveForever(ctx) })
	running.Go(func() {
		select {
		case <-ctx.Done():
		case <-l.offers.begin:
			l.offerForever(ctx)
		}
	})
	running.Wait()
}

func (l *Limits) saveForever(ctx context.Context) { clock.Poll(ctx, saveInterval, func() { l.save() }) }

// Restore offers all overrides on disk and waits until their owners have taken them, for 3 s at most. Call it once, while Run is running and
// the node knows the owners.
func (l *Limits) Restore(ctx context.Context) {
	if l.cfg.Store == nil {
		return
	}
	close(l.offers.begin)
	timeout := time.NewTimer(restoreTimeout)
	defer timeout.Stop()
	select {
	case <-l.offers.restored:
	case <-timeout.C:
		l.cfg.Logger.Warn("some limits of single keys that are on disk are not where they belong yet: their keys have the limits of their policies until then; " +
			"no action is needed unless this goes on: then run drossel doctor")
	case <-ctx.Done():
	}
}

// Offer has the overrides on disk of one partition offered. It does not block.
func (l *Limits) Offer(partition int) {
	if l.cfg.Store == nil {
		return
	}
	o := &l.offers
	o.mu.Lock()
	o.asked[partition] = true
	o.mu.Unlock()
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// moveAsked moves the partitions that Offer was called for.
func (o *offers) moveAsked(to partitionSet) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for part := range o.asked {
		to[part] = true
	}
	clear(o.asked)
}

// offerForever offers all overrides now and once a day, and those of single partitions when Offer is called. Those that were not taken are
// offered again when routes change, and after a pause: that an owner has recovered a partition and decides now changes no route.
func (l *Limits) offerForever(ctx context.Context) {
	restored := l.offers.restored
	daily := time.NewTicker(offerAllInterval)
	defer daily.Stop()
	open := l.allPartitions()
	for {
		changed := l.cfg.Routes.Changed() // from before the offer, which may have used the old routes
		pause := time.Duration(0)
		if len(open) > 0 {
			began := time.Now()
			var err error
			open, err = l.offerPartitions(ctx, open)
			pause = min(max(offerPause*time.Since(began), minOfferPause), maxOfferPause)
			if err != nil && ctx.Err() == nil {
				l.cfg.Logger.Error("limits of single keys could not be read from disk; check the health of the disk", "error", err)
				pause = maxOfferPause
			}
		}
		var again <-chan time.Time
		if len(open) > 0 {
			again = time.After(pause)
		} else if restored != nil {
			close(restored)
			restored = nil
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-changed:
		case <-daily.C:
			open = l.allPartitions()
		case <-l.offers.wake:
		}
		l.offers.moveAsked(open)
	}
}

func (l *Limits) allPartitions() partitionSet {
	all := make(partitionSet, l.cfg.Partitions)
	for part := range l.cfg.Partitions {
		all[part] = true
	}
	return all
}

// offerPartitions offers the overrides of some partitions once. It deletes the outdated ones from disk, and returns the partitions of those
// that were not taken.
func (l *Limits) offerPartitions(ctx context.Context, parts partitionSet) (open partitionSet, err error) {
	open = make(partitionSet)
	var after bucket.ID
	for ctx.Err() == nil {
		some, err := l.cfg.Store.Entries(after, readAtOnce)
		if err != nil {
			return parts, err
		}
		if len(some) == 0 {
			break
		}
		after = some[len(some)-1].ID
		some = slices.DeleteFunc(some, func(o table.Entry) bool { return !parts[l.cfg.Partition(o.ID)] })
		outdated, err := l.offer(ctx, some, open)
		if err == nil && len(outdated) > 0 {
			err = l.cfg.Store.ForgetEntries(outdated)
		}
		if err != nil {
			return parts, err
		}
	}
	return open, nil
}

// offer offers some overrides once. It adds the partitions of those that were not taken to open, and returns those that are outdated: their
// owner has a newer one, or they were removed more than table.RemovedFor ago.
func (l *Limits) offer(ctx context.Context, some []table.Entry, open partitionSet) (outdated []table.Entry, err error) {
	oldest := uint64(time.Now().Add(-table.RemovedFor).UnixMicro())
	var others []transport.Entry
	for _, o := range some {
		if o.Text == "" && o.Number < oldest {
			outdated = append(outdated, o)
			continue
		}
		switch number, err := l.takeBack(o); {
		case err == nil && number > o.Number:
			outdated = append(outdated, o)
		case errors.Is(err, table.ErrFull):
			return outdated, err
		case err != nil:
			others = append(others, transport.Entry{ID: o.ID, Number: o.Number, Text: o.Text})
		}
	}
	b := newBatch(others)
	sending, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	for _, i := range l.send(sending, b, b.indexes()) {
		open[l.cfg.Partition(others[i].ID)] = true
	}
	for i := range b.results {
		switch r := &b.results[i]; {
		case r.Err != nil:
			return outdated, r.Err
		case r.Number > others[i].Number:
			outdated = append(outdated, table.Entry{ID: others[i].ID, Number: others[i].Number})
		}
	}
	return outdated, nil
}

// takeBack puts an override from disk into the table if this node owns the key, and returns the number that the key has then.
func (l *Limits) takeBack(o table.Entry) (number uint64, err error) {
	part, now := l.cfg.Partition(o.ID), l.cfg.Clock.Now()
	if _, self := l.cfg.Routes.Owner(part); !self || !l.cfg.Routes.Decides(part, now) {
		return 0, errNotOwner
	}
	return l.cfg.Owned.SetEntry(part, o, true, now)
}
