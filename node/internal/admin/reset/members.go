package reset

import (
	"context"
	"fmt"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
)

// ownerTimeout bounds the wait for unreachable owners, for all keys of a command together.
const ownerTimeout = 4 * time.Second

// A reply has one element for each of the request's IDs. Its field names are fixed, because released
// nodes send it.
type reply struct {
	Done    []bool // this node owns the bucket and has cleared it
	Counted []bool // the bucket had usage
}

func newReply(n int) reply { return reply{Done: make([]bool, n), Counted: make([]bool, n)} }

// A round asks all members to clear some buckets.
type round func(ids []bucket.ID) (replies map[string]reply, errs map[string]error)

// An outcome says what the owners of some buckets have done.
type outcome struct {
	counted map[bucket.ID]bool
	pending []bucket.ID // no owner has confirmed these
	cause   error       // why not
}

// untilConfirmed repeats a round for the IDs that no owner has confirmed, until budget is spent. It
// returns the remaining budget; a round that completes the request is not charged.
func (r *Resetter) untilConfirmed(
	ctx context.Context, ids []bucket.ID, budget time.Duration, ask round,
) (o outcome, left time.Duration) {
	o = outcome{counted: make(map[bucket.ID]bool), pending: ids}
	for deadline := r.cl.Elapsed() + budget; ; {
		changed := r.cl.Changed()
		replies, _ := ask(o.pending)
		o.merge(replies)
		if len(o.pending) == 0 {
			return o, budget
		}
		budget = deadline - r.cl.Elapsed()
		if budget <= 0 || r.cl.AwaitChange(ctx, changed, deadline) != nil {
			o.cause = fmt.Errorf("%w: the key has no owner, or its owner is unreachable: try again", policy.ErrUnavailable)
			return o, budget
		}
	}
}

// merge applies the replies to a round for o.pending. It ignores malformed ones.
func (o *outcome) merge(replies map[string]reply) {
	ids := o.pending
	o.pending = nil
	for i, id := range ids {
		confirmed := false
		for _, r := range replies {
			if len(r.Done) == len(ids) && len(r.Counted) == len(ids) && r.Done[i] {
				confirmed = true
				if r.Counted[i] {
					o.counted[id] = true
				}
			}
		}
		if !confirmed {
			o.pending = append(o.pending, id)
		}
	}
}
