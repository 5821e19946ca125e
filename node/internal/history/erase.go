package history

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/base/stall"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

var eraseCall = cluster.Call[eraseRequest, bool]{Method: protocol.EraseHistory, Slow: true, Timeout: 20 * time.Second}

// An eraseRequest selects a subject in one policy, or else in all but the spared ones.
type eraseRequest struct {
	Subject, Policy string
	Spared          []string
	DryRun          bool
}

// Erased is the result of an erasure.
type Erased struct {
	Found   bool
	Stays   []string         // what remains, for the user
	Missing map[string]error // by node
}

// EraseKey erases the history of a policy's key, unless other keys can have the same subject.
func (s *Service) EraseKey(ctx context.Context, name string, parts []string, dryRun bool) Erased {
	p, err := s.policies().Policy(name)
	if err == nil && p.Usage != nil && !slices.Equal(p.Key, []string{p.SubjectAttribute()}) {
		return Erased{Stays: []string{"the usage history, which is kept by " + p.SubjectAttribute() + ": erase it with --attr"}}
	}
	if len(parts) != 1 {
		return Erased{}
	}
	var all Erased
	for _, name := range s.namesOf(name) {
		e := s.erase(ctx, eraseRequest{Subject: parts[0], Policy: name, DryRun: dryRun})
		all.Found = all.Found || e.Found
		if len(all.Missing) == 0 && len(e.Stays) > 0 {
			all.Stays, all.Missing = e.Stays, e.Missing
		}
	}
	return all
}

// EraseAttribute erases a subject in the policies that are metered by an attribute, and in deleted ones.
func (s *Service) EraseAttribute(ctx context.Context, attribute, value string, dryRun bool) Erased {
	set := s.policies()
	var spared []string
	for _, name := range set.Names() {
		if p, err := set.Policy(name); err != nil || !slices.Contains(strings.Split(p.SubjectAttribute(), "|"), attribute) {
			spared = append(spared, s.namesOf(name)...)
		}
	}
	return s.erase(ctx, eraseRequest{Subject: value, Spared: spared, DryRun: dryRun})
}

func (s *Service) erase(ctx context.Context, q eraseRequest) (e Erased) {
	replies, errs := eraseCall.Gather(ctx, s.cl, q)
	e.Found = slices.Contains(slices.Collect(maps.Values(replies)), true)
	if e.Found && !q.DryRun && len(errs) == 0 { // a copy may have arrived at a node that had already erased
		_, errs = eraseCall.Gather(ctx, s.cl, q)
	}
	e.Missing = errs
	if len(errs) > 0 {
		e.Stays = []string{"any usage history, including copies, at " + strings.Join(slices.Sorted(maps.Keys(errs)), ", ")}
	}
	if e.Found {
		if former := s.formerMembers(ctx); len(former) > 0 {
			e.Stays = append(e.Stays, "any usage history on the disks of nodes that have left, most recently "+
				strings.Join(former, ", ")+": repeat this if one starts again")
		}
	}
	return e
}

// formerMembers returns the last few nodes that wrote history and are no longer members.
func (s *Service) formerMembers(ctx context.Context) (nodes []string) {
	const most = 5
	others := s.cl.Others()
	c := s.list(ctx, allDays, others)
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(c.shards))) {
		node := cmp.Or(c.shards[id][0].Node, s.cl.Name)
		if len(nodes) < most && node != s.cl.Name && !slices.Contains(others, node) && !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

func (s *Service) serveErase(_ protocol.Hello, q eraseRequest) (found bool, err error) {
	if s.store == nil {
		return false, nil
	}
	if s.meter.Hangs() {
		return false, stall.ErrHung
	}
	if err := s.copying.enter(s.cl.Life()); err != nil {
		return false, err
	}
	defer s.copying.leave()
	if !q.DryRun {
		_ = s.meter.Flush(s.cl.Life()) // what cannot be spooled now counts as later usage
	}
	isSpared := func(name string) bool { return q.Policy != "" && name != q.Policy || slices.Contains(q.Spared, name) }
	asText, textErr := s.store.Erase(q.Subject, isSpared, q.DryRun)
	asHash, hashErr := s.store.Erase(policy.HashKey(q.Subject).String(), isSpared, q.DryRun) // if it is a credential
	return asText || asHash, errors.Join(textErr, hashErr)
}
