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
	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/internal/settings/edits"
	"github.com/drossel-dev/drossel/node/logflood"
)

// MaxEditions is the number of policy revisions that a node remembers.
const MaxEditions = 50

// ErrNoEdition is wrapped by errors about a revision that the node does not know.
var ErrNoEdition = errors.New("no such revision")

// A Syncer holds a node's policy revisions and exchanges them with its peers. Create it with New.
// It is safe for concurrent use.
type Syncer struct {
	cfg     Config
	created time.Time
	// oldestLevel is the language level that every node supports. Only tests change it.
	oldestLevel int

	// mu serializes state changes, including Config.Use and disk writes. Readers load the state
	// without it.
	mu    sync.Mutex
	state atomic.Pointer[State]
	used  bool // Config.Use was called; guarded by mu

	deferred bool // see DeferWrites; guarded by mu

	// See edits.go. mu guards the first three.
	loaded      bool        // Load was called
	beforeStart *policy.Set // until then, the predecessor of the node's own policies
	savedEdits  string      // the journal on disk
	hasHistory  atomic.Bool // the node's own policies were compared with a predecessor
	edited      clock.Wake  // the journal may have losses without a verdict

	deliveries deliveries

	receiving sync.Mutex // held by receive and substitute, before mu

	changed chan struct{} // signals a new revision to announce
	ahead   chan string   // the ID of a peer that has a newer revision

	// Only compareLoop uses these.
	conflicts  map[digestPair]*conflict
	precedence precedence

	metPeer atomic.Bool // see level

	languages languages
	Counters
}

// State is an immutable snapshot of a node's policies and revisions.
type State struct {
	// Policies are the policies in force. Lacks explains why the node cannot apply them as written,
	// or is empty.
	Policies
	Lacks string
	// version was passed to Config.Use with them. It is at least minVersion: see precedence.go.
	version, minVersion uint64
	// limits identifies their limits. It is zero while a revision is in force.
	limits limitDigests

	// Own holds the policies of the node's own source, which are in force while no revision is.
	// Failure is set while that source has no usable policies.
	Own     Policies
	Failure error
	// substituted is set if Own holds last good policies from the disk or a peer.
	substituted bool

	// Newest is the winning revision, or nil if there is none yet. If it is a withdrawal, Own is in
	// force.
	Newest *policy.Edition
	// History has the revisions that the node remembers, oldest first.
	History []policy.Edition
	// Edits has the recent edits that have detached state.
	Edits edits.Journal
}

// Policies is a policy set with its source.
type Policies struct {
	Set    *policy.Set
	Source policy.Source
}

// New returns a Syncer without policies.
func New(cfg Config) *Syncer {
	s := &Syncer{cfg: cfg, created: time.Now(), changed: make(chan struct{}, 1), ahead: make(chan string, 1)}
	s.edited = make(clock.Wake, 1)
	s.oldestLevel = policy.OldestLanguageLevel
	s.conflicts = make(map[digestPair]*conflict)
	s.state.Store(new(State))
	if cfg.Agreement != nil {
		cfg.Agreement.Include(s.checksum)
	}
	compareCall.Handle(cfg.Mux, s.serveComparison)
	fetchCall.Handle(cfg.Mux, s.serveRevision)
	lastGoodCall.Handle(cfg.Mux, s.serveLastGood)
	digestsCall.Handle(cfg.Mux, s.serveDigests)
	return s
}

// State returns the current state.
func (s *Syncer) State() *State { return s.state.Load() }

// InForce returns the revision that is in force, or nil if the node's own policies are.
func (s *State) InForce() *policy.Edition {
	if s.Newest == nil || s.Newest.Withdrawn {
		return nil
	}
	return s.Newest
}

// Edition returns the revision with the given number, or the newest for 0. The error wraps
// ErrNoEdition.
func (s *State) Edition(number uint64) (policy.Edition, error) {
	for _, e := range slices.Backward(s.History) {
		if number == 0 || e.Number == number {
			return e, nil
		}
	}
	if number == 0 {
		return policy.Edition{}, fmt.Errorf("%w: none was applied; this node uses its own policies", ErrNoEdition)
	}
	return policy.Edition{}, fmt.Errorf("%w: number %d; this node remembers the last %d that it has received",
		ErrNoEdition, number, MaxEditions)
}

// SetOwn replaces the policies of the node's own source. They take effect unless a revision is in
// force. After an error, nothing has changed.
func (s *Syncer) SetOwn(own Policies) error { return s.setOwn(own, false) }

// setOwn is SetOwn. displaces is set if the caller ends the revision in force.
func (s *Syncer) setOwn(own Policies, displaces bool) error {
	if err := s.cfg.admit(own.Set); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	previous := next.Own.Set
	if previous == nil { // the source may have changed while the node was down
		previous = s.storedBefore(own.Set)
	}
	if err := keepsBalances(previous, own.Set); err != nil {
		return err
	}
	if next.Own.Set == nil && own.identify() == (ownPolicies{}) { // such policies never replace those on disk
		previous = nil
	}
	own.Source.Revision = risingRevision(next.Own, own)
	next.Failure, next.substituted = nil, false
	changed := next.Own.Set.Text() != own.Set.Text()
	if err := s.replaceOwn(next, own); err != nil {
		return err
	}
	s.recordOwnEdit(previous)
	s.saveLastGood(own)
	if changed && !displaces {
		s.logOverruled()
	}
	return nil
}

// logOverruled warns if a revision is in force and differs from the node's own policies.
func (s *Syncer) logOverruled() {
	state := s.State()
	if e := state.InForce(); e != nil && state.Own.Set.Len() > 0 && state.Own.Set.Text() != e.Text {
		s.cfg.Logger.Warn("this node's own policy source is ignored, because policies applied to the whole cluster "+
			"take precedence. To use it again, run drossel policy withdraw",
			"source", state.Own.Source.String(), "edition", e.String(), "applied_at", e.Node)
	}
}

// replaceOwn publishes next with new policies from the node's own source. The caller holds mu.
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

// risingRevision returns the source revision for own. If the text has changed, the revision is
// higher than the previous one from the same kind of source, so that restoring an old file takes
// effect.
func risingRevision(old, own Policies) uint64 {
	prev, cur := old.Source, own.Source
	if prev.Kind != cur.Kind || prev.Revision == 0 || cur.Revision > prev.Revision {
		return cur.Revision
	}
	if old.Set.Text() == own.Set.Text() {
		return prev.Revision
	}
	return prev.Revision + 1
}

// SetFailure records that the node's own source has no usable policies, or, with nil, that it has
// recovered. The node keeps its current policies. If it has none, it uses the last good ones from
// its disk or its peers.
func (s *Syncer) SetFailure(err error) {
	s.mu.Lock()
	next := *s.state.Load()
	next.Failure = err
	if err != nil {
		s.Refused.Add(1)
	}
	s.state.Store(&next)
	s.mu.Unlock()
	if err != nil {
		s.loadLastGood()
	}
}

// use puts policies into force and records them in next. The caller holds mu.
func (s *Syncer) use(next *State, p Policies) error {
	version := max(versionOf(p.Source), next.minVersion)
	if next.Newest != nil && next.Newest.Withdrawn { // the node's own policies must supersede the withdrawn ones
		version = max(version, versionOf(sourceOf(next.Newest)))
	}
	if err := s.cfg.Use(p.Set, version); err != nil {
		return err
	}
	if e := next.InForce(); e != nil && !e.Time.After(s.created) && s.cfg.CaughtUp != nil {
		s.cfg.CaughtUp()
	}
	next.Policies, next.Lacks = p, ""
	next.version = version
	next.limits = limitDigests{}
	if next.InForce() == nil {
		next.limits = digestLimits(p.Set)
	}
	if err := s.cfg.Check(p.Set); err != nil {
		next.Lacks = err.Error()
		s.cfg.Logger.Error("strict limits use their fallbacks", "error", err)
	}
	if s.used {
		s.Changes.Add(1)
	}
	s.used = true
	return nil
}

// adopt puts a revision into force if it wins over the newest one. set holds its policies, as
// returned by parseRevision. persisted reports whether the revision is on disk.
func (s *Syncer) adopt(e policy.Edition, set *policy.Set) (adopted, persisted bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	if !e.After(next.Newest) {
		return false, false, nil
	}
	next.remember(e)
	next.Edits = s.journalAfter(&e, next.policiesOf(set).Set)
	if err := s.use(&next, next.policiesOf(set)); err != nil {
		s.Refused.Add(1)
		return false, false, err
	}
	s.state.Store(&next)
	s.saveEdits()
	if s.cfg.Store != nil {
		if err := s.cfg.Store.KeepEdition(e); err != nil {
			s.cfg.Logger.Error("cannot persist this policy revision: it applies, but after a restart this node "+
				"must fetch it from its peers; check the free space and the health of the disk",
				"edition", e.String(), "error", err)
		} else {
			persisted = true
		}
	}
	s.announce()
	s.cfg.Logger.InfoContext(logflood.Always(), "policies changed",
		"edition", e.String(), "name", e.Name, "applied_at", e.Node, "withdrawn", e.Withdrawn)
	s.logOverruled()
	return true, persisted, nil
}

// receive checks and adopts the revision of a peer. Large policies take much memory to parse, so a revision
// that arrives from several peers at once is parsed once.
func (s *Syncer) receive(e policy.Edition) error {
	s.receiving.Lock()
	defer s.receiving.Unlock()
	if !e.After(s.State().Newest) {
		return nil
	}
	set, err := parseRevision(&e)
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

// policiesOf returns the policies to put into force: set, which belongs to the newest revision, or
// the node's own policies if that revision is a withdrawal.
func (s *State) policiesOf(set *policy.Set) Policies {
	if s.Newest.Withdrawn {
		return s.Own
	}
	return Policies{set, sourceOf(s.Newest)}
}

// Load puts the newest revision on disk into force. Call it once, after SetOwn.
func (s *Syncer) Load() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.loadRevisions(); err != nil {
		return err
	}
	s.loadEdits()
	return nil
}

func (s *Syncer) loadRevisions() error {
	if s.cfg.Store == nil {
		return nil
	}
	stored, err := s.cfg.Store.Editions()
	if err != nil {
		return fmt.Errorf("read the policy revisions: %w", err)
	}
	next := *s.state.Load()
	for _, e := range stored {
		if e.After(next.Newest) {
			next.remember(e)
		}
	}
	if next.Newest == nil {
		return nil
	}
	set, err := parseRevision(next.Newest)
	if err == nil {
		err = s.use(&next, next.policiesOf(set))
	}
	if err != nil {
		return fmt.Errorf("stored policy revision %v: %w", next.Newest, err)
	}
	s.state.Store(&next)
	s.logOverruled()
	s.announce()
	return nil
}

const (
	// revisionBits are the lower bits of a version. The upper two are the kind of the source.
	revisionBits = 62
	// digestBits are the lower bits of a revision's version, so that the higher digest wins between
	// equal numbers.
	digestBits = 24
)

// versionOf returns a version that orders policies across all sources. Nodes with the same policies
// compute the same version.
func versionOf(from policy.Source) uint64 {
	return uint64(from.Kind)<<revisionBits | min(from.Revision, 1<<revisionBits-1)
}

// sourceOf returns the source of a revision's policies.
func sourceOf(e *policy.Edition) policy.Source {
	first, err := hex.DecodeString(e.Digest[:digestBits/4]) // parseRevision has verified the digest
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

// parseRevision verifies a revision and parses its policies.
func parseRevision(e *policy.Edition) (*policy.Set, error) {
	switch {
	case e.Number == 0 || e.Number >= 1<<(revisionBits-digestBits):
		return nil, fmt.Errorf("a policy revision has number %d, want 1 to 2^38", e.Number)
	case e.Digest != digestOf(e.Withdrawn, e.Text):
		return nil, fmt.Errorf("policy revision %d does not match its digest %.16s", e.Number, e.Digest)
	case e.Withdrawn:
		return nil, nil
	}
	return policy.Parse(e.Name, []byte(e.Text))
}
