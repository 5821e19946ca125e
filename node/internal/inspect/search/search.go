package search

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/observe/denials"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
	"github.com/drossel-dev/drossel/node/internal/settings/keystore"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

var askMatches = cluster.Call[string, reply]{Method: cluster.AskMatches, Slow: true}

// A reply has one node's best matches, and the number of partitions that it has searched.
type reply struct {
	Matches    []match
	Partitions int
}

const (
	// maxTextBytes is the length of the longest key of a check.
	maxTextBytes = 4096
	// keyTimeout bounds the wait for the owner of an API key.
	keyTimeout = time.Second
	// foundByHint is the overview.Match.APIKey of a key of which only the start is known.
	foundByHint = "hint"
)

// Config configures a Searcher.
type Config struct {
	Rules   *rules.Active
	Store   *keystore.Settings
	Denials func() *denials.Log // returns nil if this node records no denials
	// TraceKey returns the API key with a text or a hash, even if it no longer works.
	TraceKey func(context.Context, string) (*policy.APIKey, policy.KeyVerdict)
	// Locate returns where the policies have the ID of a customer.
	Locate func(*policy.Set) keystore.HolderQuery
}

// A Searcher searches the whole cluster. It is safe for concurrent use.
type Searcher struct {
	cl       *cluster.Cluster
	cfg      Config
	scanning sync.Mutex // so that searches take at most one core from checks
}

// New returns a Searcher, and registers its call with cl.
func New(cl *cluster.Cluster, cfg Config) *Searcher {
	s := &Searcher{cl: cl, cfg: cfg}
	askMatches.Handle(&cl.Mux, s.serve)
	return s
}

// Search implements node.Customers.Search. Its errors never quote the text, which may be an API key.
func (s *Searcher) Search(ctx context.Context, text string) (overview.Matches, error) {
	if err := s.cl.Accepts(ctx); err != nil {
		return overview.Matches{}, err
	}
	bare := policy.BareKey(text)
	if bare == "" || len(text) > maxTextBytes {
		return overview.Matches{}, fmt.Errorf("%w: want a part of a customer's ID or an API key, of 1 to %d bytes",
			policy.ErrInvalid, maxTextBytes)
	}
	set := s.cfg.Rules.Load().Policies
	k, verdict := s.findKey(ctx, bare)
	if k != nil {
		return overview.Matches{Matches: []overview.Match{s.ownerOf(set, k, verdict)}}, nil
	}
	r := newRanking(bare)
	if attribute := s.cfg.Locate(set).Attribute; set.APIKeys() != nil && !isSecret(set, attribute) {
		for i := range set.APIKeys().Keys {
			listed := &set.APIKeys().Keys[i]
			customer := valueOf(listed, attribute)
			r.offerHolder(customer, listed.Hint)
			if !isSecret(set, "user") {
				r.offerKeyUser(customer, listed.User)
			}
		}
	}
	replies, errs := askMatches.Gather(ctx, s.cl, bare)
	searched := 0
	for _, reply := range replies {
		searched += reply.Partitions
		for _, m := range reply.Matches {
			r.add(m)
		}
	}
	found := r.result()
	found.Incomplete = len(errs) > 0 || searched < s.cl.Partitions || verdict == policy.KeyUnchecked
	return found, ctx.Err()
}

func (s *Searcher) findKey(ctx context.Context, text string) (*policy.APIKey, policy.KeyVerdict) {
	ctx, cancel := context.WithTimeout(ctx, keyTimeout+s.cl.GatherSlack())
	defer cancel()
	return s.cfg.TraceKey(ctx, text)
}

// ownerOf returns the customer of an API key, or else any owner that may be shown.
func (s *Searcher) ownerOf(set *policy.Set, k *policy.APIKey, verdict policy.KeyVerdict) overview.Match {
	customers := s.cfg.Locate(set).Attribute
	for _, attribute := range []string{customers, "tenant", "user"} {
		if name := valueOf(k, attribute); name != "" && !isSecret(set, attribute) {
			return overview.Match{Name: name, Customer: attribute == customers, APIKey: verdict.String()}
		}
	}
	return overview.Match{APIKey: verdict.String()}
}

func valueOf(k *policy.APIKey, attribute string) string {
	switch attribute {
	case "tenant":
		return k.Tenant
	case "user":
		return k.User
	}
	return ""
}

func isSecret(set *policy.Set, attribute string) bool {
	return set.Definition().Attributes[attribute].Hash
}

func (s *Searcher) serve(_ protocol.Hello, text string) (reply, error) {
	s.scanning.Lock()
	defer s.scanning.Unlock()
	set := s.cfg.Rules.Load().Policies
	where := s.cfg.Locate(set)
	isHidden := isSecret(set, where.Attribute)
	hidesUsers := isSecret(set, "user")
	r := newRanking(text)
	partitions := s.cfg.Store.EachHolder(where, func(h keystore.Holder) {
		if isHidden {
			return
		}
		r.offerHolder(h.Customer, h.Hint)
		if !hidesUsers {
			r.offerKeyUser(h.Customer, h.User)
		}
	})
	if s.cfg.Denials() == nil {
		return reply{r.best, partitions}, nil
	}
	for _, d := range s.cfg.Denials().LatestOfEach(time.Now()) {
		customer := d.Customer(where.Attribute, where.Parts)
		if !isHidden && r.offer(overview.Match{Name: customer, Customer: true}) {
			continue // the customer's view lists the denials of their keys
		}
		if !isHidden {
			r.offerUser(customer, d.Request.Caller) // a record has no caller or user who is secret
			r.offerUser(customer, d.Request.User)
		}
		if customer == "" {
			r.offer(overview.Match{Name: d.Request.User, Denial: d.Decision.Denial.String()})
		}
		if d.Request.Parts != nil { // otherwise a part is secret
			r.offer(overview.Match{Name: d.Request.Key, Denial: d.Decision.Denial.String()})
		}
	}
	return reply{r.best, partitions}, nil
}
