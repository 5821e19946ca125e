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
	studySlots = 120 // of a Study's timelines
	maxWatched = 100 // keys that a Study follows
)

var errChanged = errors.New("the log has changed since it was first read: replay a copy of it")

// Study is a closer look at a log that Run has reported on.
type Study struct {
	// Report is what Run found.
	Report *Report
	// Outcomes has one entry for each variant, in their order. All other fields are about the first.
	Outcomes []*Outcome
	// Limits are the denials of each limit that denied.
	Limits map[LimitID]*Denials
	// Keys are the first 100 of Report.Top.
	Keys []*KeyStudy
	// Shares counts keys by the highest used share of the limit nearest to denying, in tenths. The last entry counts those that were full.
	Shares [11]int64

	keyed   *keyWriter
	watched map[string]*KeyStudy
	peaks   map[string]int // of each key, its place in Shares
}

// LimitID names a limit. Limit is empty if the policy denied without one, as it may if a request lacks the key.
type LimitID struct{ Policy, Limit string }

// Denials counts denied requests.
type Denials struct {
	// Denied counts all, and ByKey those of each key that has any.
	Denied int64
	ByKey  map[string]int64
	// Timeline says when. That of an Outcome counts admitted requests too.
	Timeline Timeline
}

// Outcome is what one variant made of the log.
type Outcome struct {
	Variant
	Denials
	// Admitted counts requests that passed, and Refused those that the policies found invalid.
	Admitted, Refused int64

	cluster *Cluster
}

// Examine plays a log a second time, from its start, through each of the variants. The first of them and opt are what Run
// made the report with. As the report names the keys that matter, only these are followed closely; of the others it keeps counts.
// Requests that were added to the log since are left out.
func Examine(ctx context.Context, log Log, report *Report, variants []Variant, opt Options) (*Study, error) {
	keyed, err := newKeyWriter(opt)
	if err != nil {
		return nil, err
	}
	s := &Study{Report: report, Limits: map[LimitID]*Denials{}, keyed: keyed, watched: map[string]*KeyStudy{}, peaks: map[string]int{}}
	for _, v := range variants {
		cluster, err := NewCluster(ctx, 1, v.Set)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", v.Name, err)
		}
		defer cluster.Close()
		s.Outcomes = append(s.Outcomes, &Outcome{Variant: v, Denials: *s.newDenials(), cluster: cluster})
	}
	for _, k := range report.Top[:min(len(report.Top), maxWatched)] {
		s.watched[k.Key] = &KeyStudy{KeyCount: KeyCount{Key: k.Key}, Timeline: s.newTimeline(), ByLimit: map[LimitID]int64{}}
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

func (s *Study) newTimeline() Timeline { return timelineOf(s.Report.First, s.Report.Last, studySlots) }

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

// play has every variant decide one entry.
func (s *Study) play(ctx context.Context, e *weblog.Entry) error {
	req := policy.Request{Attributes: e.Attributes()}
	key, ok := s.keyed.key(&req)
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
			s.note(e.At, key, &req, &d)
		}
	}
	return nil
}

func (n *Denials) add(at time.Time, key string) {
	n.Denied++
	n.ByKey[key]++
	n.Timeline.slot(at).Denied++
}

// note takes in a decision of the first variant.
func (s *Study) note(at time.Time, key string, req *policy.Request, d *policy.Decision) {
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
	if s.keyed.public(req, "path") != "" && s.keyed.public(req, "route") != "" {
		route, _, _ := strings.Cut(req.Attributes["route"], ";") // parameters may hold the ID of a session
		k.Routes.add(s.keyed.public(req, "method") + " " + route)
		k.Folders.add(folderOf(route))
	}
	k.Agents.add(s.keyed.public(req, "agent"))
}

// usedTenths is the used share of the limit that is nearest to denying; 10 if it is full.
func usedTenths(d *policy.Decision) int {
	switch {
	case !d.Allowed:
		return 10
	case d.Limit <= 0:
		return 0
	}
	return int(10 * (d.Limit - min(max(d.Remaining, 0), d.Limit)) / d.Limit)
}
