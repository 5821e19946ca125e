package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/history/totals"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/peer/protocol"
)

var sumCall = cluster.Call[sumRequest, sumReply]{Method: protocol.SumHistory, Slow: true}

// maxSumShards keeps a sumRequest within one frame.
const maxSumShards = 5000

type sumRequest struct {
	totals.Query
	Shards []totals.ID
}

// A sumReply has no rows if there are too many, or if any shard is unreadable.
type sumReply struct {
	Rows       []overview.HistoryRow
	TooMany    bool
	Unreadable []totals.ID
}

var (
	errTooManyRows = fmt.Errorf("%w: %w", policy.ErrInvalid, totals.ErrTooManyRows)
	errSlow        = fmt.Errorf("%w: the report took too long: try again, or choose fewer days", policy.ErrUnavailable)
)

// Report sums the totals of all nodes.
func (s *Service) Report(ctx context.Context, in overview.HistoryQuery) (r overview.UsageHistory, err error) {
	parse := parseQuery
	if in.Unusual {
		parse = parseUnusual
	}
	q, d, err := parse(in, time.Now())
	if err := cmp.Or(err, s.cl.Accepts(ctx)); err != nil {
		return r, err
	}
	ctx, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	if q.Subject == "" {
		if s.reporting.enter(ctx) != nil {
			return r, errSlow
		}
		defer s.reporting.leave()
	}
	listed := d
	if in.Unusual {
		listed = d.withBaseline()
	}
	c := s.list(ctx, listed, s.cl.Others())
	if err := s.checkPolicy(q.Policy, c); err != nil {
		return r, err
	}
	var scheme *totals.Scheme
	if in.ForSubject {
		p, err := s.policies().Policy(q.Policy)
		if err != nil {
			return r, err
		}
		scheme = new(schemeOf(p))
		d = c.sinceScheme(*scheme, d)
	}
	var rows []overview.HistoryRow
	var skipped []overview.HistoryGap
	if in.Unusual {
		rows, skipped, err = s.unusualRows(ctx, q, d, c, scheme)
	} else {
		rows, err = s.rows(ctx, q, d, c)
	}
	if err != nil {
		return r, err
	}
	r = overview.UsageHistory{
		Policy: q.Policy, From: d.From, Until: d.Until, Rows: rows,
		Missing: append(c.missing(s.namesOf(q.Policy), d), skipped...),
	}
	slices.SortFunc(r.Rows, func(a, b overview.HistoryRow) int {
		return cmp.Or(cmp.Compare(a.Day, b.Day), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Model, b.Model))
	})
	total := make(totals.Amounts)
	for _, row := range r.Rows {
		err = cmp.Or(err, addUsage(total, row))
	}
	r.Total = total.Decimals()
	r.Complete = len(r.Missing) == 0
	return r, err
}

func (s *Service) rows(ctx context.Context, q totals.Query, d days, c catalog) ([]overview.HistoryRow, error) {
	sums, err := s.sum(ctx, q, d, c)
	if q.ByModel {
		sums = mergeModels(sums)
	}
	return rowsOf(sums), err
}

// AddTo adds a customer's recent usage to their view, for each policy that is metered by customer.
func (s *Service) AddTo(ctx context.Context, c *overview.Customer) {
	for _, p := range s.metered() {
		if first, _, _ := strings.Cut(p.SubjectAttribute(), "|"); first != c.Attribute {
			continue
		}
		if r, err := s.Report(ctx, overview.RecentHistory(p.Name, c.ID, time.Now())); err != nil {
			c.Notes = append(c.Notes, fmt.Sprintf("policy %s: the history is unknown: %v", p.Name, err))
		} else {
			c.History = append(c.History, r)
		}
	}
}

func parseQuery(in overview.HistoryQuery, now time.Time) (q totals.Query, d days, err error) {
	q = totals.Query{Policy: in.Policy, Subject: in.Subject, BySubject: len(in.By) == 0}
	if in.Policy == "" {
		return q, d, fmt.Errorf("%w: policy is missing", policy.ErrInvalid)
	}
	columns := map[string]*bool{"day": &q.ByDay, "subject": &q.BySubject, "model": &q.ByModel}
	for _, name := range in.By {
		if columns[name] == nil {
			return q, d, fmt.Errorf("%w: by has %.40q, want day, subject or model", policy.ErrInvalid, name)
		}
		*columns[name] = true
	}
	year, month, _ := now.UTC().Date()
	first := time.Date(year, month, 1, 0, 0, 0, 0, time.UTC)
	d = days{cmp.Or(in.From, totals.Day(first)), cmp.Or(in.Until, totals.Day(first.AddDate(0, 1, 0)))}
	for _, day := range []string{d.From, d.Until} {
		if _, err := time.Parse(time.DateOnly, day); err != nil {
			return q, d, fmt.Errorf("%w: got %.40q, want a UTC date such as 2027-01-31", policy.ErrInvalid, day)
		}
	}
	if d.From >= d.Until {
		return q, d, fmt.Errorf("%w: from (%s) must be before until (%s), which is exclusive", policy.ErrInvalid, d.From, d.Until)
	}
	return q, d, nil
}

// checkPolicy fails for a policy that is not metered and has no history, whose empty report would mislead.
func (s *Service) checkPolicy(name string, c catalog) error {
	for _, all := range c.shards {
		if slices.Contains(all[0].Policies, name) {
			return nil
		}
	}
	p, err := s.policies().Policy(name)
	if err == nil && p.Usage == nil {
		return fmt.Errorf("%w: policy %s has no history: add usage: true to it", policy.ErrInvalid, name)
	}
	return err
}

// namesOf returns the names under which the usage of a policy may be recorded.
func (s *Service) namesOf(name string) []string {
	names := []string{name}
	if p, err := s.policies().Policy(name); err == nil {
		names = append(names, p.Name, p.StoredName(), p.UsageName())
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// sum adds up the usage of a policy under all its names.
func (s *Service) sum(ctx context.Context, q totals.Query, d days, c catalog) (totals.Sums, error) {
	sums := make(totals.Sums)
	for _, q.Policy = range s.namesOf(q.Policy) {
		if err := s.addSums(ctx, sums, q, d, c); err != nil {
			return nil, err
		}
	}
	return sums, nil
}

// addSums has the best holder of each shard sum it. Holdings that fail are marked as lost in c, and the
// next best are asked.
func (s *Service) addSums(ctx context.Context, sums totals.Sums, q totals.Query, d days, c catalog) error {
	done := make(map[totals.ID]bool)
	for {
		plan := make(map[string][]totals.ID)
		for id := range c.shards {
			h := c.best(id)
			needed := h != nil && !done[id] && d.contains(id.Day()) && slices.Contains(h.Policies, q.Policy)
			if needed && len(plan[h.holder]) < maxSumShards {
				plan[h.holder] = append(plan[h.holder], id)
			}
		}
		if len(plan) == 0 {
			return nil
		}
		replies, errs := cluster.FanOut(slices.Collect(maps.Keys(plan)), func(node string) (sumReply, error) {
			return ask(ctx, s.cl, node, sumCall, s.serveSum, sumRequest{q, plan[node]})
		})
		if ctx.Err() != nil {
			return errSlow
		}
		for node, ids := range plan {
			reply := replies[node]
			for _, id := range ids {
				if errs[node] != nil {
					c.best(id).Lost = "its history could not be fetched from " + node
				} else if slices.Contains(reply.Unreadable, id) {
					c.best(id).Lost = "a history file is damaged at " + node
				} else {
					done[id] = len(reply.Unreadable) == 0
				}
			}
			for _, row := range reply.Rows {
				// Release 0.4 has recorded models as their callers spelled them.
				group := totals.Group{Day: row.Day, Subject: row.Subject, Model: policy.ModelName(row.Model)}
				if err := addUsage(sums.Of(group), row); err != nil {
					return err
				}
			}
			if reply.TooMany || len(sums) > totals.MaxRows {
				return errTooManyRows
			}
		}
	}
}

func (s *Service) serveSum(_ protocol.Hello, q sumRequest) (r sumReply, err error) {
	ctx, cancel := context.WithTimeout(s.cl.Life(), workTimeout)
	defer cancel()
	if q.Subject == "" {
		if err := s.scanning.enter(ctx); err != nil {
			return r, err
		}
		defer s.scanning.leave()
	}
	sums := make(totals.Sums)
	for _, id := range q.Shards {
		switch err := s.store.Sum(id, q.Query, sums); {
		case errors.Is(err, totals.ErrTooManyRows):
			return sumReply{TooMany: true}, nil
		case err != nil:
			r.Unreadable = append(r.Unreadable, id)
		}
		if ctx.Err() != nil {
			return r, ctx.Err()
		}
	}
	if len(r.Unreadable) == 0 {
		r.Rows = rowsOf(sums)
	}
	return r, nil
}

func rowsOf(sums totals.Sums) []overview.HistoryRow {
	rows := make([]overview.HistoryRow, 0, len(sums))
	for g, a := range sums {
		rows = append(rows, overview.HistoryRow{Day: g.Day, Subject: g.Subject, Model: g.Model, Usage: a.Decimals()})
	}
	return rows
}

func addUsage(to totals.Amounts, row overview.HistoryRow) (err error) {
	for unit, value := range row.Usage {
		err = cmp.Or(err, to.Add(unit, value))
	}
	return err
}
