package inflight

import (
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
)

// Life is for how long a place is reserved at a time: so long it stays taken if this program dies.
const Life = 30 * time.Second

// renewals is how often a place is renewed in its life, so that one renewal may fail.
const renewals = 3

// Limiter is what places are renewed at.
type Limiter interface {
	Begin(ctx context.Context, id string) (policy.Reservation, error)
}

// Place is that of one request.
type Place struct {
	stop  context.CancelFunc
	ended chan struct{}

	established     chan struct{} // closed by Establish
	establishedOnce sync.Once

	mu sync.Mutex
	id string
}

// Keep renews the place of a reservation until End. lost is called if another request may have it: then this one has to end.
func Keep(at Limiter, r *policy.Reservation, lost func()) *Place {
	ctx, stop := context.WithCancel(context.Background())
	p := &Place{stop: stop, ended: make(chan struct{}), established: make(chan struct{}), id: r.ID}
	life := r.Life
	if life <= 0 { // a node always says it
		life = Life
	}
	go p.keep(ctx, at, r.Lost, life/renewals, lost) // ends with End
	return p
}

func (p *Place) keep(ctx context.Context, at Limiter, isLost <-chan struct{}, every time.Duration, lost func()) {
	defer close(p.ended)
	due := time.NewTicker(every)
	defer due.Stop()
	for established := p.established; ; {
		select {
		case <-ctx.Done():
			return
		case <-isLost:
			lost()
			return
		case <-established:
			established, ctx = nil, policy.AsEstablished(ctx) // later renewals repeat it, in case this one fails
		case <-due.C:
		}
		if !p.renew(ctx, at) {
			lost()
			return
		}
	}
}

// renew returns false if the place is lost. If nobody can be asked it may not be, and the request goes on.
func (p *Place) renew(ctx context.Context, at Limiter) bool {
	r, err := at.Begin(ctx, p.ID())
	switch {
	case err != nil || r.Degraded:
	case !r.Allowed:
		return false
	case r.ID != "":
		p.mu.Lock()
		defer p.mu.Unlock()
		p.id = r.ID
	}
	return true
}

// Establish frees the request's slots at protected backends, in the background. See policy.AsEstablished.
func (p *Place) Establish() { p.establishedOnce.Do(func() { close(p.established) }) }

// ID returns the ID of the reservation. It changes when the request lasts for long.
func (p *Place) ID() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.id
}

// End has the place renewed no more, and returns the ID to settle the reservation with.
func (p *Place) End() string {
	p.stop()
	<-p.ended
	return p.id
}
