package policysync

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/settings/edits"
	"github.com/drossel-dev/drossel/node/review"
)

// With Config.GuardsSource, an edit of the node's own source passes the guard of Apply. The guard needs a
// ready node. So a node that starts with such an edit uses its last good policies, or those of a peer, until
// the source delivers the text again.

// deliveries remembers the latest text of the source.
type deliveries struct {
	mu     sync.Mutex // serializes Deliver; before Syncer.mu
	digest string     // "" before the first delivery
	// displaces is the revision that was in force when that text first arrived, unless it was the first text.
	// A text that is delivered again must not displace a later revision.
	displaces revisionID
}

var errNotReady = errors.New("the node is not ready")

// Deliver is SetOwn for a text that the source delivers, and refuses what an operator could not apply. It reports
// whether the text is an edit that takes precedence over the revision in force. Then call Displace.
func (s *Syncer) Deliver(ctx context.Context, own Policies) (displaces bool, err error) {
	name := cmp.Or(own.Source.Name, "policies")
	if err := review.File(name, own.Set).Err(); err != nil {
		return false, err
	}
	if !s.cfg.GuardsSource || own.Set == nil {
		return false, s.SetOwn(own)
	}
	d := &s.deliveries
	d.mu.Lock()
	defer d.mu.Unlock()
	state, digest := s.State(), Digest(own.Set.Text())
	// The source has been edited, and the edit is newer than the revision that is in force now.
	if d.digest != "" && d.digest != digest {
		d.displaces = revisionID{}
		if !samePolicies(state.Own.Set, own.Set) {
			d.displaces = idOf(state.InForce())
		}
	}
	d.digest = digest
	displaces = state.InForce() != nil && d.displaces == idOf(state.InForce())
	// Only a text that takes effect can detach state. Under a revision that stays, it is just stored.
	if state.InForce() == nil || displaces {
		before := state.Set
		if before == nil {
			before = s.storedBefore(own.Set)
		}
		losses := s.guarded(name, before, own.Set, !displaces || samePolicies(state.Own.Set, before), false)
		if err := s.guardCode(ctx, before, own.Set); err != nil && !s.isVouchedFor(ctx, digest) {
			return false, err
		}
		if len(losses) > 0 && !s.isVouchedFor(ctx, digest) {
			if err := s.guard(ctx, before, own.Set, losses); err != nil {
				return false, err
			}
		}
	}
	return displaces, s.setOwn(own, displaces)
}

// samePolicies reports whether two sets differ at most in comments and layout.
func samePolicies(a, b *policy.Set) bool { return reflect.DeepEqual(a.Definition(), b.Definition()) }

// guarded is review.Guarded without the losses that undo a recent edit. An edit of the source is excused only
// if a revision is in force or before has "discard". Otherwise the earlier edit has passed the guard and
// detached nothing, so undoing it is an edit like any other.
func (s *Syncer) guarded(name string, before, after *policy.Set, isWritten, isRevision bool) []review.Loss {
	losses, state := review.Guarded(name, before, after, isWritten), s.State()
	if isWritten && (isRevision || state.InForce() != nil || len(before.Definition().Discard) > 0) {
		return state.Edits.WithoutUndone(losses, before, after, time.Now())
	}
	return losses
}

// guard refuses an edit for a result of review.Guarded. Edits by all routes pass it.
func (s *Syncer) guard(ctx context.Context, before, after *policy.Set, losses []review.Loss) error {
	switch {
	case len(losses) == 0 || s.cfg.Guard == nil:
		return nil
	case !s.isReady():
		return edits.Refusal(losses, after, errNotReady)
	}
	return s.cfg.Guard(ctx, before, after, losses)
}

// guardCode refuses an edit for Config.GuardCode. A node that is not ready has seen no limit in code.
func (s *Syncer) guardCode(ctx context.Context, before, after *policy.Set) error {
	if s.cfg.GuardCode == nil || before == nil || !s.isReady() {
		return nil
	}
	return s.cfg.GuardCode(ctx, before, after)
}

func (s *Syncer) isReady() bool { return s.cfg.Ready == nil || s.cfg.Ready() == nil }

// isVouchedFor reports whether the guard of a peer has accepted a text. A file reaches the nodes at different
// times, and what a late node has admitted meanwhile must not keep it from following the others.
func (s *Syncer) isVouchedFor(ctx context.Context, digest string) bool {
	if !s.isReady() {
		return false
	}
	for _, remote := range s.compareWith(ctx, cluster.Everyone(s.cfg.Peers)) {
		if remote.vouchesFor(digest) {
			return true
		}
	}
	return false
}

func (c comparison) vouchesFor(digest string) bool { return c.Guarded && c.Own.Digest == digest }

// holdBack replaces the policies with which a node without a history has started by those of a peer, if the
// difference has to pass the guard. It reports whether it did.
func (s *Syncer) holdBack(peer Policies) bool {
	if !s.cfg.GuardsSource {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.State()
	own := next.Own
	losses := s.guarded(own.Source.Name, peer.Set, own.Set, true, false)
	if len(losses) == 0 {
		return false
	}
	next.Failure, next.substituted = edits.Refusal(losses, own.Set, errNotReady), true
	if s.replaceOwn(next, peer) != nil {
		return false
	}
	s.saveLastGood(peer)
	return true
}

// Displace ends the revision in force in favour of the node's own policies. If the source of some
// peer has other policies, or the peer does not answer, it applies this node's as a new revision
// instead, so that no node returns to an outdated file.
func (s *Syncer) Displace(ctx context.Context) (policy.Applied, error) {
	own, peers := s.State().Own, cluster.Everyone(s.cfg.Peers)
	replies := s.compareWith(ctx, peers)
	for _, id := range peers {
		if replies[id].Own.Digest != Digest(own.Set.Text()) {
			// It is forced, because Deliver has already passed the text through the guard.
			return s.apply(ctx, policy.Edition{Name: own.Source.Name, Text: own.Set.Text()}, nil, true)
		}
	}
	return s.Withdraw(ctx)
}
