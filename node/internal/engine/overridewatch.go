package engine

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/engine/queues"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// An overrideWatch tells requests in a queue that the override of their key has changed or expired.
type overrideWatch struct {
	e      *Engine
	recent sync.Map // the IDs whose override some request has just asked for
}

// isOutdated reports whether the leg's key has other limits than those that it waits under.
func (w *overrideWatch) isOutdated(ctx context.Context, l *leg) bool {
	if l.part == rules.InFlight {
		w.refresh(ctx, l.overrideID)
		pl := w.e.knownSlotPlan(l.base, l.overrideID)
		return pl == nil || pl.Group != l.Plan.Group
	}
	w.refresh(ctx, l.ID)
	base := cmp.Or(l.base, l.Plan)
	pl, cached, err := w.e.CachedOverride(base, l.ID)
	if !cached {
		pl = base
	}
	if err != nil || pl != nil && pl.For(&l.req).Group == l.Plan.Group {
		return false
	}
	if cached && pl != nil { // so that the next attempt applies it; the owner reports the other cases
		l.Plan, l.switched = base, false
	}
	return true
}

// refresh asks the owner for an override, once for all requests that wait.
func (w *overrideWatch) refresh(ctx context.Context, id bucket.ID) {
	if _, asked := w.recent.LoadOrStore(id, nil); !asked {
		w.e.learnOverride(ctx, id)
		time.AfterFunc(queues.RecheckInterval/2, func() { w.recent.Delete(id) })
	}
}
