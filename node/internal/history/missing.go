package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/node/internal/history/totals"
	"github.com/drossel-dev/drossel/node/overview"
)

// best returns the newest holding of a shard that is not lost, or nil.
func (c catalog) best(id totals.ID) *holding {
	if i := slices.IndexFunc(c.shards[id], func(h holding) bool { return h.Lost == "" }); i >= 0 {
		return &c.shards[id][i]
	}
	return nil
}

// missing returns what a report of a policy with these names lacks if it sums the best holding of each shard.
func (c catalog) missing(names []string, d days) []overview.HistoryGap {
	var gaps []overview.HistoryGap
	add := func(node, reason, from, until string) {
		from, until = max(from, d.From), min(until, d.Until)
		if from < until {
			gaps = append(gaps, overview.HistoryGap{Node: node, Reason: reason, From: from, Until: until})
		}
	}
	type attendance struct{ node, day string }
	seen, present := make(map[attendance]bool), make(map[attendance]bool)
	for id, all := range c.shards {
		newest, day := all[0], id.Day()
		node := cmp.Or(newest.Node, newest.holder)
		present[attendance{node, day}] = true
		for _, member := range newest.Members {
			seen[attendance{member, day}] = true
		}
		for other, writer := range newest.Witnessed {
			if c.shards[other] == nil && c.errs[writer] == nil {
				add(writer, "no reachable node has its history", day, totals.NextDay(day))
			}
		}
		used := c.best(id)
		if used == nil || used.Version < newest.Version {
			add(node, newest.Lost, day, totals.NextDay(day))
		} else if !used.Final && !used.Own {
			add(node, "only a copy from "+used.Written.Format(time.RFC3339)+" is available", day, totals.NextDay(day))
		}
		for _, g := range cmp.Or(used, &newest).Gaps {
			if g.Policy == "" || slices.Contains(names, g.Policy) {
				add(cmp.Or(g.Node, node), g.Reason, g.From, g.Until)
			}
		}
	}
	today := totals.Day(time.Now())
	unreachable := 0
	for node, err := range c.errs {
		reason, unrecorded := absence(err)
		if !unrecorded {
			unreachable++
		}
		if len(c.listings) == 0 {
			add(node, reason, d.From, totals.NextDay(today))
		} else {
			add(node, reason, today, totals.NextDay(today))
		}
		present[attendance{node, today}] = true
	}
	if unreachable > 1 { // they may be both holders of a shard that nothing else refers to
		for node, err := range c.errs {
			reason, _ := absence(err)
			add(node, reason, d.From, today)
		}
	}
	for a := range seen {
		if !present[a] {
			add(a.node, "no reachable node has its history", a.day, totals.NextDay(a.day))
		}
	}
	for node, l := range c.listings {
		add(node, "the days are older than History (--usage-history)", d.From, l.FirstDay)
	}
	return joinGaps(gaps)
}

// joinGaps sorts gaps, and joins adjacent ones with the same node and reason.
func joinGaps(gaps []overview.HistoryGap) []overview.HistoryGap {
	slices.SortFunc(gaps, func(a, b overview.HistoryGap) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.From, b.From))
	})
	joined := []overview.HistoryGap{}
	for _, g := range gaps {
		if i := len(joined) - 1; i >= 0 && joined[i].Node == g.Node && joined[i].Reason == g.Reason && g.From <= joined[i].Until {
			joined[i].Until = max(joined[i].Until, g.Until)
		} else {
			joined = append(joined, g)
		}
	}
	return joined
}
