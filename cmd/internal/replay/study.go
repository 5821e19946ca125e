package replay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

const (
	studySlots = 120 // maximum slots in a Study's timelines
	maxWatched = 100 // maximum keys that a Study follows
)

var errChanged = errors.New("the log has changed since it was first read: replay a copy of it")

// A Study is the detailed result of a second pass over a log.
type Study struct {
	// Report is the result of the first pass.
	Report *Report
	// Outcomes has one element per variant, in order. All other fields describe the first variant.
	Outcomes []*Outcome
	// Limits holds the denials of each limit that denied a request.
	Limits map[LimitID]*Denials
	// Keys describes the first 100 keys of Report.Top.
	Keys []*KeyStudy
	// Shares is a histogram of the keys' peak utilization, in steps of 10%. Utilization refers to
	// the limit closest to denying. The last element counts the keys that reached 100%.
	Shares [11]int64

	formatter *keyFormatter
	watched   map[string]*KeyStudy
	peaks     map[string]int // each key's index in Shares
}

// A LimitID names a limit. Limit is empty if the policy denied without one, for example because the
// key was missing.
type LimitID struct{ Policy, Limit string }

// Denials counts denied requests.
type Denials struct {
	// Denied is the total. ByKey has an entry for each denied key.
	Denied int64
	ByKey  map[string]int64
	// Timeline counts the denials over time. In an Outcome, it also counts admitted requests.
	Timeline Timeline
}

// An Outcome is the result of replaying one variant.
type Outcome struct {
	Variant
	Denials
	// Admitted counts allowed requests, and Refused counts requests rejected as invalid.
	Admitted, Refused int64

	cluster *Cluster
}

// Examine replays a rewound log through each variant. The first variant and opt must be the ones
// that produced report. The keys in report.Top are followed in detail, and other keys are only
// counted. Requests appended to the log since the first pass are ignored.
func Examine(ctx context.Context, log Log, report *Report, variants []Variant, opt Options) (*Study, error) {
	formatter, err := newKeyFormatter(opt)
	if err != nil {
		return nil, err
	}
	s := &Study{
		Report: report, Limits: map[LimitID]*Denials{},
		formatter: formatter, watched: map[string]*KeyStudy{}, peaks: map[string]int{},
	}
	for _, v := range variants {
		cluster, err := NewCluster(ctx, 1, v.Set)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Name, err)
		}
		defer cluster.Close()
		s.Outcomes = append(s.Outcomes, &Outcome{Variant: v, Denials: *s.newDenials(), cluster: cluster})
	}
	for _, k := range report.Top[:min(len(report.Top), maxWatched)] {
		s.watched[k.Key] = &KeyStudy{
			KeyCount: KeyCount{Key: k.Key}, Timeline: s.newTimeline(), ByLimit: map[LimitID]int64{},
		}
		s.Keys = append(s.Keys, s.watched[k.Key])
	}
	if err := s.read(ctx, log, opt.Progress); err != nil {
		return nil, err
	}
	for _, tenth := range s.peaks {
		s.Shares[tenth]++
	}
	for _, k := range s.Keys {
		k.endStretch()
	}
	return s, nil
}

func (s *Study) newTimeline() Timeline {
	return newTimelineN(s.Report.First, s.Report.Last, studySlots)
}

func (s *Study) newDenials() *Denials {
	return &Denials{ByKey: map[string]int64{}, Timeline: s.newTimeline()}
}

func (s *Study) read(ctx context.Context, log Log, progress func(int64, time.Time)) error {
	for done := range s.Report.Log.Entries {
		e, err := log.Next()
		if err == io.EOF || err == nil && (e.At.Before(s.Report.First) || e.At.After(s.Report.Last)) {
			return errChanged
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		if err := s.play(ctx, e); err != nil {
			return fmt.Errorf("%s: %w", weblog.Place(e.File, e.Line), err)
		}
		if progress != nil && (done+1)%1000 == 0 {
			progress(done+1, e.At)
		}
	}
	return nil
}

// play checks one entry against every variant.
func (s *Study) play(ctx context.Context, e *weblog.Entry) error {
	req := policy.Request{Attributes: e.Attributes()}
	key, ok := s.formatter.key(&req)
	if !ok {
		return nil
	}
	for i, o := range s.Outcomes {
		req.Policy = o.Policy
		d, err := o.cluster.Check(ctx, e.At, req)
		switch {
		case errors.Is(err, policy.ErrInvalid):
			o.Refused++
			continue
		case err != nil:
			return err
		case d.Allowed:
			o.Admitted++
			o.Timeline.slot(e.At).Admitted++
		default:
			o.add(e.At, key)
		}
		if i == 0 {
			s.recordDetails(e.At, key, &req, &d)
		}
	}
	return nil
}

func (n *Denials) add(at time.Time, key string) {
	n.Denied++
	n.ByKey[key]++
	n.Timeline.slot(at).Denied++
}

// recordDetails adds a decision of the first variant to the per-limit and per-key statistics.
func (s *Study) recordDetails(at time.Time, key string, req *policy.Request, d *policy.Decision) {
	s.peaks[key] = max(s.peaks[key], usedTenths(d))
	if id := (LimitID{d.Policy, d.LimitName}); !d.Allowed {
		if s.Limits[id] == nil {
			s.Limits[id] = s.newDenials()
		}
		s.Limits[id].add(at, key)
	}
	k := s.watched[key]
	if k == nil {
		return
	}
	k.add(at, d)
	if !d.Allowed && k.current.Denied == 1 {
		k.current.findLimit(s.Outcomes[0].Set, s.Report.By, req, d)
	}
	if s.formatter.public(req, "path") != "" && s.formatter.public(req, "route") != "" {
		route, _, _ := strings.Cut(req.Attributes["route"], ";") // path parameters may hold a session ID
		k.Routes.add(s.formatter.public(req, "method") + " " + route)
		k.Folders.add(folderOf(route))
	}
	k.Agents.add(s.formatter.public(req, "agent"))
}

// usedTenths returns the utilization of the limit closest to denying, from 0 to 10.
func usedTenths(d *policy.Decision) int {
	switch {
	case !d.Allowed:
		return 10
	case d.Limit <= 0:
		return 0
	}
	return int(10 * (d.Limit - min(max(d.Remaining, 0), d.Limit)) / d.Limit)
}
