package policysync

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/clock"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport"
)

const (
	compareInterval = time.Second
	compareTimeout  = time.Second
	fetchTimeout    = 5 * time.Second
	// applyTimeout is how long Apply waits for the other nodes to have the new revision, and Learn for the first answer.
	applyTimeout = 3 * time.Second
	pollInterval = 20 * time.Millisecond
	// fanOut is how many random peers a node tells of a revision that it has fetched.
	fanOut = 4
)

var (
	compareCall = cluster.Call[comparison, comparison]{Method: transport.CompareEditions}
	fetchCall   = cluster.Call[cluster.None, policy.Edition]{Method: transport.GetEdition}
)

// revisionID identifies a revision in messages. The zero revisionID stands for none.
type revisionID struct {
	Number uint64 `json:"number"`
	Digest string `json:"digest"`
}

func idOf(e *policy.Edition) revisionID {
	if e == nil {
		return revisionID{}
	}
	return revisionID{e.Number, e.Digest}
}

// edition returns an edition without text, or nil for none.
func (id revisionID) edition() *policy.Edition {
	if id == (revisionID{}) {
		return nil
	}
	return &policy.Edition{Number: id.Number, Digest: id.Digest}
}

// after reports whether the revision wins over another, which may be nil.
func (id revisionID) after(other *policy.Edition) bool {
	return id != revisionID{} && id.edition().After(other)
}

// comparison is what two nodes tell each other about their policies: the newest revision, and more.
type comparison struct {
	revisionID
	Own ownPolicies `json:"own"`
	// Lacks says why the node cannot apply its policies as they are written.
	Lacks string `json:"lacks,omitempty"`
	// Language is the language level of the node. Earlier versions do not say it.
	Language int `json:"language_level,omitempty"`
}

// ownPolicies identify the policies of a node's own source. A file reaches the nodes at different times, so they have different source
// revisions for the same text. All of them take the highest one.
type ownPolicies struct {
	Kind     policy.SourceKind `json:"kind"`
	Digest   string            `json:"digest"`
	Revision uint64            `json:"revision"`
}

func (s *State) comparison() comparison {
	return comparison{revisionID: idOf(s.Newest), Own: s.Own.identify(), Lacks: s.Lacks, Language: policy.LanguageLevel()}
}

// identify returns the zero value if there is nothing to compare: no text, or a source that does not number its changes.
func (p Policies) identify() ownPolicies {
	if p.Source.Revision == 0 || p.Set.Text() == "" {
		return ownPolicies{}
	}
	return ownPolicies{p.Source.Kind, Digest(p.Set.Text()), p.Source.Revision}
}

// before reports whether another node has the same policies with a higher source revision.
func (p ownPolicies) before(other ownPolicies) bool {
	return p.Digest != "" && p.Digest == other.Digest && p.Kind == other.Kind && p.Revision < other.Revision
}

// raise takes over the source revision of another node that has the same policies.
func (s *Syncer) raise(other ownPolicies) {
	if !s.State().Own.identify().before(other) { // nearly always
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	own := next.Own
	if !own.identify().before(other) { // the source has changed since the first look
		return
	}
	own.Source.Revision = other.Revision
	if err := s.replaceOwn(next, own); err != nil {
		s.cfg.Logger.Error("policies that are used already are refused; this is a bug in Drossel: please report it", "error", err)
	}
}

// Run exchanges revisions with the peers until ctx ends. All its goroutines have ended when it returns.
func (s *Syncer) Run(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { s.compareForever(ctx) })
	running.Go(func() { s.fetchForever(ctx) })
	running.Wait()
}

// tellPeers has peers told of a new revision soon.
func (s *Syncer) tellPeers() {
	select {
	case s.spread <- struct{}{}:
	default:
	}
}

// compareForever tells peers of each new revision, and compares with a random one each second.
func (s *Syncer) compareForever(ctx context.Context) {
	ticks := clock.NewTicker(compareInterval)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.spread:
			s.compareWith(ctx, s.peersToTell())
		case <-ticks.C:
			ticks.Next()
			s.warnOfWords()
			if ids := slices.Collect(s.cfg.Peers.IDs()); len(ids) > 0 {
				id := ids[rand.IntN(len(ids))]
				if _, err := s.compare(ctx, id); err != nil {
					s.cfg.Logger.Debug("editions of policies could not be compared", "peer", id, "error", err)
				}
			}
		}
	}
}

// peersToTell returns the peers that this node tells of the newest revision. The node that has applied it tells all. The others tell a few, in case that
// node has not reached them, and those that may not know all of its words, whose answers say whether they do.
func (s *Syncer) peersToTell() (tell []string) {
	ids, now := slices.Collect(s.cfg.Peers.IDs()), s.State()
	if now.Newest.Node == s.cfg.Name {
		return ids
	}
	for _, i := range rand.Perm(len(ids)) {
		if m, _ := s.unknownTo(ids[i], now.Set); s.cfg.Peers.IsUp(ids[i]) && (len(tell) < fanOut || len(m.Words) > 0) {
			tell = append(tell, ids[i])
		}
	}
	return tell
}

// fetchForever fetches the revisions that peers have announced. It has a goroutine of its own because compareForever may be waiting for
// peers that do not answer.
func (s *Syncer) fetchForever(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-s.ahead:
			if err := s.fetch(ctx, id); err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("an edition of the policies could not be fetched; it is tried again; "+
					"no action is needed unless this goes on: then run drossel doctor", "peer", id, "error", err)
			}
		}
	}
}

// compareWith compares with the given peers concurrently, and returns how many have answered.
func (s *Syncer) compareWith(ctx context.Context, ids []string) (answered int) {
	replies, _ := cluster.FanOut(ids, func(id string) (comparison, error) { return s.compare(ctx, id) })
	return len(replies)
}

// compare tells a peer the revision of this node, and fetches that of the peer if it is newer. It returns the answer of the peer.
func (s *Syncer) compare(ctx context.Context, id string) (its comparison, err error) {
	asking, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	its, err = compareCall.Ask(asking, s.cfg.Peers, id, s.State().comparison())
	if err != nil {
		return its, err
	}
	s.hear(id, its)
	s.raise(its.Own)
	s.fetchLastGood(ctx, id, its.Own)
	if its.after(s.State().Newest) {
		err = s.fetch(ctx, id)
	}
	return its, err
}

// fetch takes over the revision of a peer if it is newer.
func (s *Syncer) fetch(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	e, err := fetchCall.Ask(ctx, s.cfg.Peers, id, cluster.None{})
	if err != nil {
		return err
	}
	if err := s.receive(e); err != nil {
		s.cfg.Logger.Error("this node can't use policies that others apply, and goes on with those it has; if it is of an older version, "+
			"update it", "edition", e.String(), "peer", id, "error", err)
		return err
	}
	return nil
}

// serveComparison answers a peer that compares. If the peer has a newer revision, that is fetched soon.
func (s *Syncer) serveComparison(from transport.Hello, its comparison) (comparison, error) {
	s.hear(from.ID, its)
	s.raise(its.Own)
	if its.after(s.State().Newest) && slices.Contains(slices.Collect(s.cfg.Peers.IDs()), from.ID) {
		select {
		case s.ahead <- from.ID:
		default: // another fetch is due already, and the next comparison finds what is still missing
		}
	}
	return s.State().comparison(), nil
}

// serveRevision answers a peer that fetches the newest revision.
func (s *Syncer) serveRevision(transport.Hello, cluster.None) (policy.Edition, error) {
	e := s.State().Newest
	if e == nil {
		return policy.Edition{}, ErrNoEdition
	}
	return *e, nil
}

// Learn asks the peers for their revisions, so that a node that starts does not take checks with outdated policies. It returns after the first
// answer, after 3 s, or at once if no peer is connected.
func (s *Syncer) Learn(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	learned := func() bool {
		ids := slices.Collect(s.cfg.Peers.IDs())
		return !slices.ContainsFunc(ids, s.cfg.Peers.IsUp) || s.compareWith(ctx, ids) > 0
	}
	if clock.Await(ctx, pollInterval, learned) != nil {
		s.cfg.Logger.Warn("no other node has said which policies apply: this one begins with its own; no action is needed: it catches up when one answers")
	}
}

// await waits until all nodes that answer have a revision or a newer one, for 3 s at most, and says which nodes have it. set are its policies. Nodes that do
// not seem to know all of its words are asked only twice: each time they try to read it, and log that they can't.
func (s *Syncer) await(ctx context.Context, e *policy.Edition, set *policy.Set) []policy.NodeEdition {
	waiting, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	ids := slices.Sorted(s.cfg.Peers.IDs())
	all := make([]policy.NodeEdition, 1+len(ids))
	all[0] = policy.NodeEdition{Node: s.cfg.Name, Has: true, Edition: s.State().Newest.String()}
	pending := func(o policy.NodeEdition) bool { return !o.Has && o.Error == "" && o.Lacks == "" }
	outdated := func(o policy.NodeEdition) bool { return !o.Has && o.Lacks != "" }
	ask := func(which func(policy.NodeEdition) bool) {
		var asking sync.WaitGroup
		for i, id := range ids {
			if which(all[i+1]) {
				asking.Go(func() { all[i+1] = s.editionAt(ctx, id, e, set) })
			}
		}
		asking.Wait()
	}
	clock.Await(waiting, pollInterval, func() bool {
		ask(pending)
		return !slices.ContainsFunc(all, pending)
	})
	if slices.ContainsFunc(all, outdated) {
		again, cancel := context.WithTimeout(ctx, outdatedPatience)
		defer cancel()
		<-again.Done()
		ask(outdated)
	}
	return all
}

// outdatedPatience is how long a node that does not say its language level has to read new policies.
const outdatedPatience = 500 * time.Millisecond

// editionAt asks a peer which revision it has. set are the policies of e.
func (s *Syncer) editionAt(ctx context.Context, id string, e *policy.Edition, set *policy.Set) policy.NodeEdition {
	o := policy.NodeEdition{Node: id}
	its, err := s.compare(ctx, id)
	if err != nil {
		o.Error = err.Error()
		return o
	}
	o.Edition, o.Has, o.Lacks = its.edition().String(), !idOf(e).after(its.edition()), its.Lacks
	if !o.Has {
		o.Lacks = ""
		if m, _ := s.unknownTo(id, set); len(m.Words) > 0 {
			o.Lacks = "it does not know " + listWords(m.Words) + ": update it"
		}
	}
	return o
}
