package engine

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// locateInline replaces k.ID, the bucket that all periods of an inline limit share before cluster
// version 2, with that of its period. The first time, it also moves the usage of a durable limit there.
func (s *legacyKeys) locateInline(ctx context.Context, k *key) {
	cl, former := s.e.cl, k.ID
	k.ID = k.Plan.InlineBucket(former)
	if k.ID == former || k.passive || !cl.HasLegacyData() || !k.Plan.Limits[0].IsDurable() || s.isChecked(k.ID) {
		return
	}
	until := time.Duration(math.MaxInt64)
	if err := s.moveInline(ctx, k.Plan, former, k.ID); err != nil {
		cl.Log.Debug("the former bucket of an inline limit was not moved", "policy", k.Plan.Name, "error", err)
		until = cl.Elapsed() + retryMoveAfter
	}
	s.setChecked(k.ID, until)
}

func (s *legacyKeys) moveInline(ctx context.Context, pl *rules.Plan, from, to bucket.ID) error {
	cl := s.e.cl
	ctx, cancel := context.WithTimeout(cl.Life(), cl.LookupTimeout(ctx, cl.PartitionOf(from)))
	defer cancel()
	if empty, err := s.isEmpty(ctx, pl, from); empty || err != nil {
		return err
	}
	ctx, cancel = context.WithTimeout(cl.Life(), levelTimeout)
	defer cancel()
	used, err := s.usage(ctx, pl, from)
	if err != nil || isZero(used) {
		return err
	}
	if first, err := s.charge(ctx, pl, to, used, from.Lo); !first || err != nil {
		return cmp.Or(err, errMoveRefused)
	}
	return s.erase(ctx, pl, from, used)
}
