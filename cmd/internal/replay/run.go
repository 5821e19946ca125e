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

// ErrAttribute is wrapped by Run's error when the key has an attribute that an access log never has.
var ErrAttribute = errors.New("not in an access log")

// Log gives the requests to replay: a *weblog.Log.
type Log interface {
	// Next returns the next request, none earlier than the one before, or io.EOF after the last.
	Next() (*weblog.Entry, error)
	// Summary returns what has been read so far.
	Summary() weblog.Summary
}

// Limiter decides one entry of the log. at is the entry's time and never runs back from one call to the next; calls do
// not overlap.
type Limiter interface {
	Check(ctx context.Context, at time.Time, req policy.Request) (policy.Decision, error)
}

// Options say how to replay. The zero Options put the whole log into one bucket of a policy without a name.
type Options struct {
	// Policy is the name that each request carries; "" has all policies apply that match.
	Policy string
	// Key are the attributes that make the key, each of weblog.AttributeNames, or several with "|" between them, as in a policy. An entry that lacks one is not checked: it
	// would share a bucket with strangers. None: all entries have one key, which is empty.
	Key []string
	// Attributes say how values become parts of the key, as the policies do.
	Attributes map[string]policy.Attribute
	// Top bounds the list of denied keys; 0 means 10.
	Top int
	// Nodes is how many nodes the limiter runs, for the report; 0 means 1.
	Nodes int
	// Progress, if set, is called after every thousandth entry with their number and the time of the last. Replay waits
	// for it.
	Progress func(done int64, at time.Time)
}

// Run checks the entries of a log in their order and reports what became of them. Its memory grows with the number of
// keys, and not with that of entries.
//
// A request that the limiter calls invalid (policy.ErrInvalid: a key that is too long, say) is counted as refused. Any
// other error of the limiter or the log ends the replay, as does the end of ctx; Run then returns that error together
// with the report up to there. The error wraps ErrAttribute, and there is no report, if the key can't be had from a log.
func Run(ctx context.Context, log Log, lim Limiter, opt Options) (*Report, error) {
	known := weblog.AttributeNames()
	for _, part := range opt.Key {
		for name := range strings.SplitSeq(part, "|") {
			if !slices.Contains(known, name) {
				return nil, fmt.Errorf("key attribute %q is %w, which has %s; take one of them as key", name, ErrAttribute,
					strings.Join(known, ", "))
			}
		}
	}
	keyed, err := newKeyWriter(opt)
	if err != nil {
		return nil, err
	}
	t := newTally(opt, keyed)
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

// play checks one entry and counts the answer.
func (t *tally) play(ctx context.Context, e *weblog.Entry, lim Limiter) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t.saw(e.At)
	req := policy.Request{Policy: t.opt.Policy, Attributes: e.Attributes()}
	key, ok := t.keyed.key(&req)
	if !ok {
		t.r.NoKey++
		return nil
	}
	d, err := lim.Check(ctx, e.At, req)
	switch {
	case errors.Is(err, policy.ErrInvalid):
		t.refused(e, err)
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", weblog.Place(e.File, e.Line), err)
	}
	t.decided(e.At, key, d.Allowed)
	return nil
}
