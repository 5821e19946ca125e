package replay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/cmd/internal/weblog"
)

// ErrAttribute is wrapped by Run's error if the key uses an attribute that access logs do not
// provide.
var ErrAttribute = errors.New("not in an access log")

// A Log supplies the requests to replay. It is implemented by *weblog.Log.
type Log interface {
	// Next returns the next request in chronological order, or io.EOF after the last.
	Next() (*weblog.Entry, error)
	// Summary describes the input read so far.
	Summary() weblog.Summary
}

// A Limiter decides the entries of a log. Check is never called concurrently, and at, the entry's
// time, never decreases.
type Limiter interface {
	Check(ctx context.Context, at time.Time, req policy.Request) (policy.Decision, error)
}

// Options configure a replay. The zero value reports the whole log under one key.
type Options struct {
	// Policy is the policy that each request names. If it is empty, all matching policies apply.
	Policy string
	// Key lists the attributes that form the key. Each element is one of weblog.AttributeNames, or
	// alternatives separated by "|" as in a policy. An entry that is missing an attribute is
	// skipped, because it would share a bucket with unrelated clients. If Key is empty, all entries
	// have the empty key.
	Key []string
	// Attributes are the policies' attribute definitions, which turn values into key parts.
	Attributes map[string]policy.Attribute
	// Top bounds the list of denied keys; 0 means 10.
	Top int
	// Nodes is how many nodes the limiter runs, for the report; 0 means 1.
	Nodes int
	// Progress, if non-nil, is called synchronously after every 1,000 entries, with the number of
	// entries and the time of the last.
	Progress func(done int64, at time.Time)
}

// Run checks the entries of a log in order and reports the results. Its memory use grows with the
// number of keys, not of entries.
//
// A request that fails with policy.ErrInvalid, for example because its key is too long, is counted
// as refused. Any other error of the limiter, the log or ctx ends the replay, and Run returns the
// error with a partial report. If the key cannot be formed from a log, Run returns no report and an
// error that wraps ErrAttribute.
func Run(ctx context.Context, log Log, lim Limiter, opt Options) (*Report, error) {
	known := weblog.AttributeNames()
	for _, part := range opt.Key {
		for name := range strings.SplitSeq(part, "|") {
			if !slices.Contains(known, name) {
				return nil, fmt.Errorf("key attribute %q is %w; use one of %s",
					name, ErrAttribute, strings.Join(known, ", "))
			}
		}
	}
	formatter, err := newKeyFormatter(opt)
	if err != nil {
		return nil, err
	}
	t := newTally(opt, formatter)
	for done := int64(0); ; done++ {
		e, err := log.Next()
		if err == io.EOF {
			return t.report(log.Summary()), nil
		}
		if err == nil {
			err = t.play(ctx, e, lim)
		}
		if err != nil {
			return t.report(log.Summary()), fmt.Errorf("replay stopped after %d requests: %w", done, err)
		}
		if opt.Progress != nil && (done+1)%1000 == 0 {
			opt.Progress(done+1, e.At)
		}
	}
}

// play checks one entry and counts the decision.
func (t *tally) play(ctx context.Context, e *weblog.Entry, lim Limiter) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t.observeTime(e.At)
	req := policy.Request{Policy: t.opt.Policy, Attributes: e.Attributes()}
	key, ok := t.formatter.key(&req)
	if !ok {
		t.r.NoKey++
		return nil
	}
	d, err := lim.Check(ctx, e.At, req)
	switch {
	case errors.Is(err, policy.ErrInvalid):
		t.addRefused(e, err)
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", weblog.Place(e.File, e.Line), err)
	}
	t.addDecision(e.At, key, d.Allowed)
	return nil
}
