package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/history/totals"
	"github.com/drossel-dev/drossel/node/internal/history/unusual"
	"github.com/drossel-dev/drossel/node/overview"
)

// maxUnusualDays is the longest range of a report of unusual usage.
const maxUnusualDays = 31

// parseUnusual is parseQuery for a report of unusual usage.
func parseUnusual(in overview.HistoryQuery, now time.Time) (q totals.Query, d days, err error) {
	if len(in.By) > 0 {
		return q, d, fmt.Errorf("%w: unusual usage is reported by day and subject: omit by", policy.ErrInvalid)
	}
	in.By = []string{"day", "subject"}
	in.From = cmp.Or(in.From, totals.Day(now.UTC().AddDate(0, 0, -1)))
	in.Until = cmp.Or(in.Until, totals.Day(now.UTC().AddDate(0, 0, 1)))
	q, d, err = parseQuery(in, now)
	if err == nil && dateOf(d.From).AddDate(0, 0, maxUnusualDays).Before(dateOf(d.Until)) {
		err = fmt.Errorf("%w: unusual usage is reported for at most %d days: choose fewer", policy.ErrInvalid, maxUnusualDays)
	}
	return q, d, err
}

func dateOf(day string) time.Time {
	t, _ := time.Parse(time.DateOnly, day) // parseQuery has validated it
	return t
}

// withBaseline adds the earlier days that d is compared with.
func (d days) withBaseline() days {
	return days{totals.Day(dateOf(d.From).AddDate(0, 0, -unusual.BaselineDays)), d.Until}
}

// olderTimeout bounds the time that one report spends on the history before its baseline. A wave of new
// customers, who have none, must not make the whole report fail.
const olderTimeout = 8 * time.Second

// unusualRows returns the unusual usage in some days, and the days on which some customers were skipped.
// c includes the baseline. With forSubject, older days under another scheme are ignored.
func (s *Service) unusualRows(
	ctx context.Context, q totals.Query, d days, c catalog, forSubject *totals.Scheme,
) (rows []overview.HistoryRow, skipped []overview.HistoryGap, _ error) {
	read := func(from, until time.Time, subject string) (totals.Sums, error) {
		part := q
		part.Subject = subject
		return s.sum(ctx, part, days{totals.Day(from), totals.Day(until)}, c)
	}
	listAll := sync.OnceValue(func() catalog {
		reachable := slices.DeleteFunc(slices.Clone(s.cl.Others()), func(node string) bool { return c.errs[node] != nil })
		return s.listWith(ctx, listRequest{days: allDays, ForCopies: true}, reachable)
	})
	var left time.Duration
	older := func(from, until time.Time, subject string) (totals.Sums, error) {
		if left <= 0 {
			return nil, unusual.ErrOutOfTime
		}
		all := listAll()
		begun := s.cl.Elapsed()
		defer func() { left -= s.cl.Elapsed() - begun }()
		span := days{totals.Day(from), totals.Day(until)}
		if forSubject != nil {
			span = all.sinceScheme(*forSubject, span)
		}
		part := q
		part.Subject = subject
		return s.sum(ctx, part, span, all)
	}
	rows = []overview.HistoryRow{}
	count := dateOf(d.Until).Sub(dateOf(d.From)) / (24 * time.Hour)
	for day := d.From; day < d.Until; day = totals.NextDay(day) {
		left = olderTimeout / count
		found, err := unusual.Find(read, older, dateOf(day), q.Subject)
		if errors.Is(err, unusual.ErrOutOfTime) {
			skipped = append(skipped,
				overview.HistoryGap{Node: s.cl.Name, Reason: err.Error(), From: day, Until: totals.NextDay(day)})
		} else if err != nil {
			return nil, nil, err
		}
		rows = append(rows, found...)
	}
	return rows, joinGaps(skipped), nil
}

const (
	// After a search, a Watcher pauses for minPause, a second for each other node, and pauseFactor times
	// as long as the search took.
	minPause, pauseFactor = time.Minute, 50
	// resultTTL is how long a result is reported after that pause.
	resultTTL = 15 * time.Minute
	// lateUsage is how long after midnight the previous day is still searched.
	lateUsage = time.Hour
)

// A Watcher counts the customers with unusual usage, for the alert and the dashboard. Only the owner of
// the first partition searches, and only while somebody reads the counts.
type Watcher struct {
	s      *Service
	wanted chan struct{}
	latest atomic.Pointer[searchResult]
}

type searchResult struct {
	counts  map[string]int
	expires time.Duration
}

// Counts returns the latest counts by policy, or nil. It starts another search if one is due.
func (w *Watcher) Counts() map[string]int {
	cl := w.s.cl
	if !cl.View().Owns(0) {
		return nil
	}
	select {
	case w.wanted <- struct{}{}:
	default:
	}
	if r := w.latest.Load(); r != nil && cl.Elapsed() < r.expires {
		return maps.Clone(r.counts)
	}
	return nil
}

func (w *Watcher) run(ctx context.Context) {
	for cl := w.s.cl; ; {
		select {
		case <-ctx.Done():
			return
		case <-w.wanted:
		}
		if cl.Accepts(ctx) != nil {
			continue
		}
		begun := cl.Elapsed()
		counts := w.search(ctx)
		pause := minPause + time.Duration(len(cl.Others()))*time.Second + pauseFactor*(cl.Elapsed()-begun)
		w.latest.Store(&searchResult{counts, cl.Elapsed() + pause + resultTTL})
		if cl.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (w *Watcher) search(ctx context.Context) map[string]int {
	counts := make(map[string]int)
	from := totals.Day(time.Now().Add(-lateUsage))
	for _, p := range w.s.metered() {
		r, err := w.s.Report(ctx, overview.HistoryQuery{Policy: p.Name, From: from, Unusual: true})
		if err != nil {
			if w.s.cl.Accepts(ctx) == nil {
				w.s.cl.Log.Warn("could not search for unusual usage, so its alert is off", "policy", p.Name, "err", err)
			}
			continue
		}
		subjects := make(map[string]bool)
		for _, row := range r.Rows {
			subjects[row.Subject] = true
		}
		counts[p.Name] = len(subjects)
	}
	return counts
}
