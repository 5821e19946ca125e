package policysync

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/settings/edits"
	"github.com/drossel-dev/drossel/node/review"
)

// Apply makes text the policies of the whole cluster. name is the file name for messages. Apply
// returns when all reachable nodes have the new revision, or after 3 s, and reports which nodes
// have it.
//
// If the text is invalid, nothing changes and the error wraps policy.ErrInvalidPolicy. The same
// holds if a peer does not support one of its fields, unless force is set. That error is an
// *UnknownWordsError.
func (s *Syncer) Apply(ctx context.Context, name, text string, force bool) (policy.Applied, error) {
	set, err := review.Parse(name, []byte(text))
	if err == nil && !force {
		err = keepsBalances(s.State().Set, set)
	}
	if err != nil {
		s.Refused.Add(1)
		return policy.Applied{}, err
	}
	// set.Text omits an enclosing Markdown code block.
	e := policy.Edition{Name: name, Text: set.Text()}
	if e.Text != text {
		set = nil // its line numbers may differ
	}
	return s.apply(ctx, e, set, force)
}

// Withdraw makes all nodes apply the policies of their own sources again, until another revision is applied.
func (s *Syncer) Withdraw(ctx context.Context) (policy.Applied, error) {
	return s.apply(ctx, policy.Edition{Withdrawn: true}, nil, true)
}

// Rollback applies the text of an earlier revision as a new one. Number 0 selects the revision
// before the current one, and consecutive calls go back further each time. The last step, from the
// first revision, returns to the nodes' own policies, if this node has any. The error wraps
// ErrNoEdition if there is nothing to go back to. force is as for Apply.
func (s *Syncer) Rollback(ctx context.Context, number uint64, force bool) (policy.Applied, error) {
	old, err := s.State().rollbackTarget(number)
	if err != nil {
		return policy.Applied{}, err
	}
	e := policy.Edition{Name: old.Name, Text: old.Text, Withdrawn: old.Withdrawn, Back: origin(&old)}
	return s.apply(ctx, e, nil, force)
}

// beforeFirst is the name of a withdrawal that rolls back the first revision. It has the origin 0, so
// that one more rollback does not bring that revision back.
const beforeFirst = "own policies"

// origin returns the number of the revision that introduced the text of e.
func origin(e *policy.Edition) uint64 {
	if e.Withdrawn && e.Name == beforeFirst {
		return 0
	}
	return cmp.Or(e.Back, e.Number)
}

// rollbackTarget returns the earlier revision with the given number. For 0, it returns the newest
// revision whose text was introduced before the current text.
func (s *State) rollbackTarget(number uint64) (policy.Edition, error) {
	for _, e := range slices.Backward(s.History) {
		if s.Newest.After(&e) && (e.Number == number || number == 0 && origin(&e) < origin(s.Newest)) {
			return e, nil
		}
	}
	var why string
	switch {
	case s.Newest == nil:
		why = "no policies have been applied; to undo a change of a node's policy file, restore that file"
	case number == 0 && s.Newest.Withdrawn && origin(s.Newest) <= 1:
		why = "the nodes already use their own policies, as before the first revision"
	case number == 0 && origin(s.Newest) == 1 && s.Own.Set.Len() > 0:
		return policy.Edition{Name: beforeFirst, Withdrawn: true}, nil
	case number == 0 && origin(s.Newest) == 1:
		why = "this is the first revision, and this node has no policies of its own to return to. To remove it and " +
			"leave only limits in code, run drossel policy withdraw"
	default:
		why = fmt.Sprintf("drossel policy history lists the last %d revisions, and drossel policy withdraw returns to "+
			"the nodes' own policies", MaxEditions)
	}
	return policy.Edition{}, fmt.Errorf("%w to roll back to: %s", ErrNoEdition, why)
}

// apply makes e the newest revision. set holds its policies, or is nil if they are not parsed yet.
func (s *Syncer) apply(ctx context.Context, e policy.Edition, set *policy.Set, force bool) (a policy.Applied, err error) {
	e.Digest, e.Number = digestOf(e.Withdrawn, e.Text), 1
	if set == nil {
		set, err = parseRevision(&e)
	}
	if err == nil {
		if err = s.cfg.admit(set); err != nil {
			err = fmt.Errorf("%w: %w", policy.ErrInvalidPolicy, err)
		}
	}
	if err != nil {
		s.Refused.Add(1)
		return a, err
	}
	// Learn the highest revision number and the language level of every peer.
	s.compareWith(ctx, cluster.Everyone(s.cfg.Peers))
	if last := s.State().Newest; !force && (last == nil || last.Digest != e.Digest) {
		if err := s.checkWords(e.Name, set); err != nil {
			return a, err
		}
	}
	report, err := s.reviewRevision(ctx, &e, set)
	if err != nil {
		return a, err
	}
	for {
		last := s.State().Newest
		if last != nil && last.Digest == e.Digest {
			a.Edition = *last
			a.Unchanged = true
			a.Kept = s.cfg.Store != nil
			break
		}
		if last != nil {
			e.Number = last.Number + 1
		}
		e.Node, e.Time = s.cfg.Name, time.Now().UTC().Truncate(time.Millisecond)
		adopted, persisted, err := s.adopt(e, set)
		if err != nil {
			return a, err
		}
		a.Edition, a.Kept = e, persisted
		if adopted { // otherwise a newer revision has arrived meanwhile
			break
		}
	}
	a.Edition.Text = ""
	a.Losses = edits.Lines(report.losses)
	a.Notes = edits.Lines(report.sideEffects)
	if s.cfg.Replacing != nil {
		a.Notes = append(a.Notes, s.cfg.Replacing(ctx, report.before, report.after)...)
	}
	s.logSideEffects(a.Notes)
	var logging sync.WaitGroup
	logging.Go(func() { s.logRevision(ctx, report.before, report.after, report.losses) })
	a.Nodes = s.await(ctx, &a.Edition, set)
	logging.Wait()
	if last := *s.State().Newest; last.Digest != a.Edition.Digest {
		last.Text = ""
		a.Winner = &last
	}
	return a, nil
}
