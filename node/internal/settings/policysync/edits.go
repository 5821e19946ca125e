package policysync

import (
	"context"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/settings/credits"
	"github.com/drossel-dev/drossel/node/internal/settings/edits"
	"github.com/drossel-dev/drossel/node/review"
)

// An embedded node applies an edit of its own source even if it detaches state. The edit is recorded in
// State.Edits, for the log and for drossel doctor. A daemon refuses it: see source.go.

// editStore is an optional extension of Store.
type editStore interface {
	// PolicyEdits returns what KeepPolicyEdits has stored, or "".
	PolicyEdits() (string, error)
	KeepPolicyEdits(journal string) error
}

// FormerCredits returns the credit limits that edits have renamed or removed.
func (s *Syncer) FormerCredits() []credits.Limit { return s.State().Edits.FormerCredits }

// loadEdits reads the journal, and records an edit that was made while the node was down. It follows
// the loading of revisions, which may overrule that edit. The caller holds mu.
func (s *Syncer) loadEdits() {
	if disk, ok := s.cfg.Store.(editStore); ok {
		s.savedEdits, _ = disk.PolicyEdits() // it serves only diagnostics
		next := *s.State()
		next.Edits = edits.Decode(s.savedEdits)
		s.state.Store(&next)
	}
	s.loaded = true
	s.recordOwnEdit(s.beforeStart)
	s.beforeStart = nil
}

// recordOwnEdit compares the node's own policies with their predecessor, which is nil if it is unknown.
// The caller holds mu.
func (s *Syncer) recordOwnEdit(before *policy.Set) {
	if !s.loaded {
		s.beforeStart = before
		return
	}
	next := *s.State()
	if before == nil || next.InForce() != nil {
		return
	}
	s.hasHistory.Store(true)
	name, now := next.Own.Source.Name, time.Now()
	after := next.Own.Set
	journal := next.Edits.Record(name, before, after, now)
	journal, sideEffects := journal.RecordSideEffects(name, before, after, now)
	if s.cfg.GuardsSource { // what passes the guard is intended, and no finding
		s.logNotes("a policy edit has removed or changed a limit", edits.Lines(review.Changes(name, before, after)))
		journal = journal.Reported()
	}
	next.Edits = journal.RecordCredits(before, after)
	s.state.Store(&next)
	s.logSideEffects(sideEffects)
	s.edited.Send()
	s.saveEdits()
}

// journalAfter returns the journal for a revision that puts set into force. The caller holds mu.
func (s *Syncer) journalAfter(e *policy.Edition, set *policy.Set) edits.Journal {
	state := s.State()
	journal := edits.Journal{FormerCredits: state.Edits.FormerCredits}
	// The file of a node that joins later need not be what the revision has replaced.
	if state.InForce() != nil || !e.Time.Before(s.created.Truncate(time.Millisecond)) {
		journal = state.Edits.Record(e.Name, state.Set, set, e.Time)
	}
	// The caller of a revision gets its report, and the findings about the node's own source are obsolete.
	return journal.Reported().RecordCredits(state.Set, set)
}

// saveEdits persists the journal if it has changed. The caller holds mu.
func (s *Syncer) saveEdits() {
	disk, ok := s.cfg.Store.(editStore)
	if !ok || s.deferred {
		return
	}
	text := s.State().Edits.Encode()
	if text == s.savedEdits {
		return
	}
	if err := disk.KeepPolicyEdits(text); err != nil {
		s.cfg.Logger.Error("a policy edit could not be recorded, so drossel doctor omits it after a restart; "+
			"check the free space and the health of the disk", "error", err)
		return
	}
	s.savedEdits = text
}

// learnEdit lets a starting node without a history compare its policies with those of a peer.
func (s *Syncer) learnEdit(ctx context.Context, peers map[string]comparison) {
	state := s.State()
	own := state.Own.identify()
	if s.hasHistory.Load() || own.Digest == "" || state.InForce() != nil {
		return
	}
	var other string
	for id, remote := range peers {
		if slices.Contains(remote.Originals, own.Digest) || remote.vouchesFor(own.Digest) { // it undoes an edit, or is known
			return
		}
		if remote.Own.Digest != "" && remote.Own.Digest != own.Digest {
			other = max(other, id)
		}
	}
	if other == "" {
		return
	}
	good, err := lastGoodCall.Ask(ctx, s.cfg.Peers, other, cluster.None{})
	if err != nil {
		return
	}
	before, err := policy.Parse(good.Name, []byte(good.Text))
	if err != nil {
		return
	}
	isSameSource := s.cfg.GuardsSource && good.Name == state.Own.Source.Name
	if !isSameSource && !isSameService(state.Own, before, good.Name) {
		return
	}
	if s.holdBack(Policies{before, policy.Source{Kind: good.Kind, Name: good.Name, Revision: good.Revision}}) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recordOwnEdit(before)
}

// isSameService reports whether a peer's policies seem to be another version of own. Different
// services may share a cluster, and some of their policies.
func isSameService(own Policies, theirs *policy.Set, source string) bool {
	names := own.Set.Names()
	shared := 0
	for _, name := range theirs.Names() {
		if _, found := slices.BinarySearch(names, name); found {
			shared++
		}
	}
	return shared == theirs.Len() || (shared > 0 && source == own.Source.Name)
}

// originals returns the digests of the texts that would undo a recent edit.
func (s *State) originals() (digests []string) {
	for _, text := range s.Edits.Originals(time.Now()) {
		digests = append(digests, Digest(text))
	}
	return digests
}

// A revisionReview is the comparison of a revision with the policies in force.
type revisionReview struct {
	before, after *policy.Set
	losses        []review.Loss
	sideEffects   []policy.Problem
}

// reviewRevision returns what a revision would detach, or an error if the caller wants that refused.
func (s *Syncer) reviewRevision(ctx context.Context, e *policy.Edition, set *policy.Set) (revisionReview, error) {
	state, name := s.State(), e.Name
	if e.Withdrawn {
		set = state.Own.Set
		name = state.Own.Source.String()
	}
	before, after := state.Set, set
	r := revisionReview{before, after, review.Changes(name, before, after), review.SideEffects(name, before, after)}
	if !policy.HasLossCheck(ctx) || e.Back != 0 || e.Name == beforeFirst && e.Withdrawn { // a rollback
		return r, nil
	}
	if err := s.guardCode(ctx, before, after); err != nil {
		return r, err
	}
	return r, s.guard(ctx, before, after, s.guarded(name, before, after, !e.Withdrawn, true))
}
