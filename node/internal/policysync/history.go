package policysync

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/logflood"
)

// MaxEditions is the number of policy revisions that a node remembers.
const MaxEditions = 50

// ErrNoEdition is wrapped by errors about a revision that the node does not know.
var ErrNoEdition = errors.New("no such edition")

// Syncer holds the policy revisions of a node and exchanges them with its peers. Make it with New. All methods are safe for concurrent use.
type Syncer struct {
	cfg  Config
	born time.Time

	// mu is held while the state changes, which includes Config.Use and writing to disk. Readers load the state without it.
	mu    sync.Mutex
	state atomic.Pointer[State]
	used  bool // Config.Use was called; guarded by mu

	receiving sync.Mutex // held by receive and substitute, before mu

	spread chan struct{} // there is a new revision to tell peers of
	ahead  chan string   // the ID of a peer that has a newer revision

	languages languages
	Counters
}

// State is what a node knows about its policies. It is immutable: each change makes a new State.
type State struct {
	// Policies are in force. Lacks says why the node cannot apply them as they are written, and is empty if it can.
	Policies
	Lacks string

	// Own are the policies of the node's own source, which are in force while no revision is. Failure says why the source has none that can
	// be used now.
	Own     Policies
	Failure error
	// substituted reports whether Own are last good policies from the disk or a peer.
	substituted bool

	// Newest is the revision that wins over all others; nil if there was none yet. If it is withdrawn, Own is in force.
	Newest *policy.Edition
	// History are the revisions that the node remembers, oldest first.
	History []policy.Edition
}

// Policies are a set of policies and its source.
type Policies struct {
	Set    *policy.Set
	Source policy.Source
}

// New returns a Syncer without policies.
func New(cfg Config) *Syncer {
	s := &Syncer{cfg: cfg, born: time.Now(), spread: make(chan struct{}, 1), ahead: make(chan string, 1)}
	s.state.Store(new(State))
	compareCall.Handle(cfg.Mux, s.serveComparison)
	fetchCall.Handle(cfg.Mux, s.serveRevision)
	lastGoodCall.Handle(cfg.Mux, s.serveLastGood)
	return s
}

// State returns the present state.
func (s *Syncer) State() *State { return s.state.Load() }

// InForce returns the revision that is in force, or nil if the node's own policies are.
func (s *State) InForce() *policy.Edition {
	if s.Newest == nil || s.Newest.Withdrawn {
		return nil
	}
	return s.Newest
}

// Edition returns the revision with a number, or the newest one for 0. The error wraps ErrNoEdition.
func (s *State) Edition(number uint64) (policy.Edition, error) {
	for _, e := range slices.Backward(s.History) {
		if number == 0 || e.Number == number {
			return e, nil
		}
	}
	if number == 0 {
		return policy.Edition{}, fmt.Errorf("%w: none was applied; this node goes by its own policies", ErrNoEdition)
	}
	return policy.Edition{}, fmt.Errorf("%w: number %d; this node remembers the last %d that it has heard of", ErrNoEdition, number, MaxEditions)
}

// SetOwn replaces the policies of the node's own source. They are in force from now on unless a revision is. The error says why the node
// cannot use them; nothing has changed then.
func (s *Syncer) SetOwn(own Policies) error {
	if err := s.cfg.Check(own.Set); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	own.Source.Revision = risingRevision(next.Own, own)
	next.Failure, next.substituted = nil, false
	changed := next.Own.Set.Text() != own.Set.Text()
	if err := s.replaceOwn(next, own); err != nil {
		return err
	}
	s.keepLastGood(own)
	if changed {
		s.logOverruled()
	}
	return nil
}

// logOverruled says in the log that a revision keeps the node's own policies from being in force, unless both are the same.
func (s *Syncer) logOverruled() {
	now := s.State()
	if e := now.InForce(); e != nil && now.Own.Set.Len() > 0 && now.Own.Set.Text() != e.Text {
		s.cfg.Logger.Warn("the policies of this node's own source do not apply, and neither do changes of them: policies that were applied to the whole "+
			"cluster go first. To end that, run drossel policy withdraw", "source", now.Own.Source.String(), "edition", e.String(), "applied_at", e.Node)
	}
}

// replaceOwn makes next the state, with other policies of the node's own source. The caller holds mu.
func (s *Syncer) replaceOwn(next State, own Policies) error {
	next.Own = own
	if next.InForce() == nil {
		if err := s.use(&next, own); err != nil {
			return err
		}
	}
	s.state.Store(&next)
	return nil
}

// risingRevision returns the revision of a source's new policies. It is higher than that of different policies which the same kind of source
// had before: if somebody restores an old file, the old policies must win.
func risingRevision(old, own Policies) uint64 {
	was, is := old.Source, own.Source
	if was.Kind != is.Kind || was.Revision == 0 || is.Revision > was.Revision {
		return is.Revision
	}
	if old.Set.Text() == own.Set.Text() {
		return was.Revision
	}
	return was.Revision + 1
}

// SetFailure records that the node's own source has no usable policies, or, with nil, that it has recovered.
// The node keeps the policies that it has. If it has none, it uses the last good ones of its disk or its peers.
func (s *Syncer) SetFailure(err error) {
	s.mu.Lock()
	next := *s.state.Load()
	if next.Failure = err; err != nil {
		s.Refused.Add(1)
	}
	s.state.Store(&next)
	s.mu.Unlock()
	if err != nil {
		s.loadLastGood()
	}
}

// use puts policies into force and notes them in next. The caller holds mu.
func (s *Syncer) use(next *State, p Policies) error {
	version := versionOf(p.Source)
	if next.Newest != nil && next.Newest.Withdrawn { // the node's own policies are newer than the revisions before
		version = max(version, versionOf(sourceOf(next.Newest)))
	}
	if err := s.cfg.Use(p.Set, version); err != nil {
		return err
	}
	if e := next.InForce(); e != nil && !e.Time.After(s.born) && s.cfg.CaughtUp != nil {
		s.cfg.CaughtUp()
	}
	next.Policies, next.Lacks = p, ""
	if err := s.cfg.Check(p.Set); err != nil {
		next.Lacks = err.Error()
		s.cfg.Logger.Error("limits that are strict are decided by their rules for failures", "error", err)
	}
	if s.used {
		s.Changes.Add(1)
	}
	s.used = true
	return nil
}

// adopt puts a revision into force if it wins over the newest one. set holds its policies, as read
// returns them. kept reports whether it is on disk.
func (s *Syncer) adopt(e policy.Edition, set *policy.Set) (adopted, kept bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	if !e.After(next.Newest) {
		return false, false, nil
	}
	next.remember(e)
	if err := s.use(&next, next.policiesOf(set)); err != nil {
		s.Refused.Add(1)
		return false, false, err
	}
	s.state.Store(&next)
	if s.cfg.Store != nil {
		if err := s.cfg.Store.KeepEdition(e); err != nil {
			s.cfg.Logger.Error("this edition of the policies applies, but could not be kept: after a restart this node takes it from the others; "+
				"check the free space and the health of the disk",
				"edition", e.String(), "error", err)
		} else {
			kept = true
		}
	}
	s.tellPeers()
	s.cfg.Logger.InfoContext(logflood.Always(), "policies changed", "edition", e.String(), "name", e.Name, "applied_at", e.Node, "withdrawn", e.Withdrawn)
	s.logOverruled()
	return true, kept, nil
}

// receive checks and adopts the revision of a peer. Large policies take much memory to parse, so a revision
// that arrives from several peers at once is parsed once.
func (s *Syncer) receive(e policy.Edition) error {
	s.receiving.Lock()
	defer s.receiving.Unlock()
	if !e.After(s.State().Newest) {
		return nil
	}
	set, err := read(&e)
	if err != nil {
		s.Refused.Add(1)
		return err
	}
	_, _, err = s.adopt(e, set)
	return err
}

// remember makes a revision the newest one. History is copied, because readers may hold the old one.
func (s *State) remember(e policy.Edition) {
	s.Newest = &e
	s.History = append(slices.Clone(s.History), e)
	if more := len(s.History) - MaxEditions; more > 0 {
		s.History = slices.Delete(s.History, 0, more)
	}
}

// policiesOf returns what has to be in force: set, which is that of the newest revision, or the node's own policies if that is withdrawn.
func (s *State) policiesOf(set *policy.Set) Policies {
	if s.Newest.Withdrawn {
		return s.Own
	}
	return Policies{set, sourceOf(s.Newest)}
}

// Load puts the newest revision on disk into force. Call it once, after SetOwn.
func (s *Syncer) Load() error {
	if s.cfg.Store == nil {
		return nil
	}
	stored, err := s.cfg.Store.Editions()
	if err != nil {
		return fmt.Errorf("read the editions of the policies: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	for _, e := range stored {
		if e.After(next.Newest) {
			next.remember(e)
		}
	}
	if next.Newest == nil {
		return nil
	}
	set, err := read(next.Newest)
	if err == nil {
		err = s.use(&next, next.policiesOf(set))
	}
	if err != nil {
		return fmt.Errorf("edition %v of the policies, as it was kept: %w", next.Newest, err)
	}
	s.state.Store(&next)
	s.logOverruled()
	s.tellPeers()
	return nil
}

const (
	// revisionBits are the lower bits of a version. The upper two are the kind of the source.
	revisionBits = 62
	// digestBits are the lower bits of a revision's version: of two revisions with one number the higher digest wins.
	digestBits = 24
)

// versionOf orders policies of all sources. It is the same at all nodes that have the same policies.
func versionOf(from policy.Source) uint64 {
	return uint64(from.Kind)<<revisionBits | min(from.Revision, 1<<revisionBits-1)
}

// sourceOf returns the source of a revision's policies.
func sourceOf(e *policy.Edition) policy.Source {
	first, err := hex.DecodeString(e.Digest[:digestBits/4]) // read has checked the digest
	if err != nil {
		first = make([]byte, digestBits/8)
	}
	tail := uint64(first[0])<<16 | uint64(first[1])<<8 | uint64(first[2])
	return policy.Source{Kind: policy.SourceApplied, Name: e.Name, Revision: e.Number<<digestBits | tail}
}

// Digest returns the digest of a policy text, in hex.
func Digest(text string) string { return digestOf(false, text) }

func digestOf(withdrawn bool, text string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%v\n%s", withdrawn, text))
	return hex.EncodeToString(sum[:16])
}

// read checks a revision and parses its policies.
func read(e *policy.Edition) (*policy.Set, error) {
	switch {
	case e.Number == 0 || e.Number >= 1<<(revisionBits-digestBits):
		return nil, fmt.Errorf("an edition of the policies with number %d, want 1 to 2^38", e.Number)
	case e.Digest != digestOf(e.Withdrawn, e.Text):
		return nil, fmt.Errorf("edition %d of the policies does not have the digest %.16s", e.Number, e.Digest)
	case e.Withdrawn:
		return nil, nil
	}
	return policy.Parse(e.Name, []byte(e.Text))
}
