package central

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/booking"
	"github.com/drossel-dev/drossel/bucket/redis"
)

// Booking is what is said of the reservation of a key. It may be said again, by any node.
type Booking struct {
	booking.Request
	ID bucket.ID
	// Cost and Costs are as those of a Request.
	Cost  int64
	Costs []int64
	// New says that nothing was said of the reservation before. Then a recent denial of the key holds for it as well.
	New bool
	// Patience is how long the caller can wait.
	Patience time.Duration
}

// NoLimits stands for the limits of a policy that no longer exists. A Booking with them must be granted or
// a settlement. It changes the state of a reservation, and none of its costs.
func NoLimits(name string, shards int) *Limits {
	l := &Limits{policy: name}
	if shards > 1 {
		l.shards = make([][]bucket.Limit, shards)
	}
	return l
}

// Booked is the answer to a Booking.
type Booked struct {
	Result
	// Gone says that nothing was done, because the reservation was settled before, or the attempt was dropped.
	Gone bool
	// Aliased reports that nothing was done, because the request is known by its alias.
	Aliased bool
	// Has is what a repeated reservation has of each limit.
	Has booking.Amounts
}

// Book has the store do what is said of a reservation. A key with several shards books it in one of them, which follows from its number: whoever asks again
// asks the same. After an error that does not wrap redis.ErrNotDone it is unknown whether it was done.
func (c *Central) Book(ctx context.Context, l *Limits, b *Booking) (res Booked, err error) {
	patience := min(b.Patience, c.cfg.Patience)
	if c.store == nil || patience <= 0 {
		return res, fmt.Errorf("%w: it was not asked, for lack of time", redis.ErrNotDone)
	}
	r := Request{ID: b.ID, Cost: b.Cost, Costs: b.Costs}
	s := l.shard(b.ID, l.ShardOf(b.Number))
	sent := c.clock.Now()
	if b.New && !l.neverFits(&r) && c.denials.find(l, s.id, b.Cost, b.Costs, sent, &res.Result) {
		return res, nil
	}
	ctx, done := context.WithTimeout(ctx, patience)
	defer done()
	costs := r.costs(l)
	a, err := c.store.Ask(ctx, &redis.Ask{
		Do: redis.Book, Policy: l.policy, ID: s.id, Limits: s.limits, Costs: costs, Booking: b.Request, Replicas: l.how.WaitReplicas,
		Patience: c.cfg.Patience, Hasty: patience < c.cfg.Patience*hasteBelow/16,
	})
	if err != nil {
		return res, err
	}
	if !a.Decision.Allowed && !a.Gone && !a.Aliased && (b.New || b.Alias != 0) { // an extension is denied only what it lacks
		c.denials.learn(l, s.id, slices.Max(costs), b.Costs, sent, a.Decision, a.Which)
	} else {
		c.denials.drop(s.id)
	}
	return Booked{Result{Decision: a.Decision, Which: a.Which, Forgotten: a.Forgotten}, a.Gone, a.Aliased, a.Has}, nil
}

// tellings is what the store is told that nobody waits for.
type tellings struct{ waiting chan telling }

type telling struct {
	limits  *Limits
	booking Booking
	done    func(Booked, error)
}

const (
	maxTellings = 4096
	tellers     = 8
)

var errBusy = errors.New("too much waits to be told to the store")

// Tell is Book for what nobody waits for. It does not block. done is called once while Run runs, from any goroutine.
func (c *Central) Tell(l *Limits, b *Booking, done func(Booked, error)) {
	select {
	case c.tellings.waiting <- telling{l, *b, done}:
	default:
		done(Booked{}, errBusy)
	}
}

// runTellings tells the store what it is to be told, until ctx ends.
func (c *Central) runTellings(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case t := <-c.tellings.waiting:
			t.booking.Patience = requestTimeout
			t.done(c.Book(ctx, t.limits, &t.booking))
		}
	}
}
