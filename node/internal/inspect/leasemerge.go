package inspect

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/node/overview"
)

// A leaseReply is the report of one member, or the error in its place.
type leaseReply struct {
	member string
	report leaseReport
	err    error
}

// A groupKey includes the owner, because two nodes may both lease tokens of a group while they
// disagree about who owns it.
type groupKey struct{ id, owner string }

// mergeLeases merges the reports of all members. The earlier sample is used only for rates.
func mergeLeases(self string, before, now []leaseReply) overview.LeasesStatus {
	s := overview.LeasesStatus{
		Node: self, Members: make([]overview.MemberLeases, len(now)), Groups: []overview.LeasedGroup{},
	}
	groups := make(map[groupKey]*overview.LeasedGroup)
	group := func(id, owner string) *overview.LeasedGroup {
		g := groups[groupKey{id, owner}]
		if g == nil {
			g = &overview.LeasedGroup{ID: id, Owner: owner, Holders: []overview.LeaseHolder{}}
			groups[groupKey{id, owner}] = g
		}
		return g
	}
	rates := renewalRates(before, now)
	names := make(map[string]heldGroup)
	for i, r := range now {
		s.Members[i] = overview.MemberLeases{ID: r.member, Hot: r.report.Hot, Purses: r.report.HeldCount}
		if r.err != nil {
			s.Members[i].Error = r.err.Error()
			continue
		}
		s.More += r.report.Hot - len(r.report.Granted)
		for _, granted := range r.report.Granted {
			g := group(granted.ID, r.member)
			g.Burst = granted.Burst
			g.Lendable = granted.Leasable
			g.Out = granted.Out
			g.Renewals = granted.Renewals
			g.RenewalRate = rates[groupKey{g.ID, g.Owner}]
			for _, h := range granted.Holdings {
				holder := holderOf(g, cmp.Or(h.Node, r.member))
				holder.Lent = h.Tokens
				holder.ChecksPerSecond = h.ChecksPerSecond
				holder.TokensPerSecond = h.TokensPerSecond
			}
		}
		for _, held := range r.report.Held {
			names[held.ID] = held
			if !held.Leased && held.DenyFor == 0 {
				continue
			}
			holder := holderOf(group(held.ID, held.Owner), r.member)
			holder.DenySecs = held.DenyFor.Seconds()
			if held.Leased {
				holder.Left = &held.Left
			}
		}
	}
	for _, g := range groups {
		g.Policy, g.Key = names[g.ID].Policy, names[g.ID].Key
		slices.SortFunc(g.Holders, func(a, b overview.LeaseHolder) int {
			return cmp.Or(cmp.Compare(b.Lent, a.Lent), cmp.Compare(a.Node, b.Node))
		})
		s.Groups = append(s.Groups, *g)
	}
	slices.SortFunc(s.Groups, func(a, b overview.LeasedGroup) int {
		return cmp.Or(cmp.Compare(b.Out, a.Out), cmp.Compare(b.Lendable, a.Lendable),
			cmp.Compare(a.ID, b.ID), cmp.Compare(a.Owner, b.Owner))
	})
	s.Limit(overview.MaxLeasedGroups)
	return s
}

// holderOf returns a node's entry in g, adding one if necessary.
func holderOf(g *overview.LeasedGroup, node string) *overview.LeaseHolder {
	for i := range g.Holders {
		if g.Holders[i].Node == node {
			return &g.Holders[i]
		}
	}
	g.Holders = append(g.Holders, overview.LeaseHolder{Node: node})
	return &g.Holders[len(g.Holders)-1]
}

// renewalRates returns the renewals per second, on the owner's clock, of the groups that were hot in
// both samples.
func renewalRates(before, now []leaseReply) map[groupKey]float64 {
	type sample struct {
		renewals int64
		uptime   time.Duration
	}
	first := make(map[groupKey]sample)
	for _, r := range before {
		for _, g := range r.report.Granted {
			first[groupKey{g.ID, r.member}] = sample{g.Renewals, r.report.Uptime}
		}
	}
	rates := make(map[groupKey]float64)
	for _, r := range now {
		for _, g := range r.report.Granted {
			key := groupKey{g.ID, r.member}
			// The count falls if the group cooled down in between, or the owner restarted.
			if old, ok := first[key]; ok && g.Renewals >= old.renewals && r.report.Uptime > old.uptime {
				rates[key] = float64(g.Renewals-old.renewals) / (r.report.Uptime - old.uptime).Seconds()
			}
		}
	}
	return rates
}
