package cell

import "time"

// Denial returns an outcome that the library reads as a denial of the hit for the duration retry.
// It replaces the real outcome when a policy denies the hit.
func (o *Op) Denial(retry time.Duration) Outcome {
	retry = min(max(retry, time.Millisecond), MaxLife)
	out := Outcome{Denied: true, Cells: Pair{{true, o.Limit, retry}}}
	switch o.Verb {
	case Count:
		out.Cells[0].Value += o.Amount
	case Block:
		out.Cells = Pair{{true, o.Limit + o.Amount, retry}, {true, 1, retry}}
	case Flow:
		out.Cells[0].Life = max(retry-o.Wait(0), 0)
	}
	return out
}

// deniedLife is how long a counter remembers denied hits. A library that refunds them does so right
// after sending its response.
const deniedLife = 10 * time.Second

// AfterDenial returns the operation to apply after a hit that was not charged to a policy, and
// whether one is needed. A bucket or sliding window is refunded. A plain counter also counts denied
// hits, and tracks them in its second counter; see OfDenied.
func (o *Op) AfterDenial(out *Outcome) (then Op, needed bool) {
	if o.Verb == Count {
		return Op{Verb: Count, Flags: Second | RenewAlways, Amount: o.Amount, Limit: NoLimit, Life: deniedLife}, true
	}
	then = *o
	then.Amount, then.Flags = -out.Taken, IfPositive
	return then, o.Verb > Block && out.Taken > 0
}

// OfDenied returns an operation that subtracts up to hits from the denied hits that a counter has
// tracked. Those hits must not be refunded to a policy.
func OfDenied(hits int64) Op {
	return Op{Verb: Count, Flags: Second | IfPositive, Amount: -hits, Limit: NoLimit, Life: deniedLife}
}

// Level describes the library's limit after a denied hit: the remaining amount, the window, and the
// approximate time until the hit would be admitted.
func (o *Op) Level(out *Outcome) (left int64, window, retry time.Duration) {
	c := out.Cells[0]
	left = o.Limit - c.Value
	window = o.Life
	retry = c.Life
	switch o.Verb {
	case Block:
		retry = out.Cells[1].Life
	case Flow:
		left = o.Left(c.Life)
		window = o.TimeOf(o.Limit)
		retry = o.Wait(c.Life)
	case Refill:
		flow := Op{Rate: o.Rate, Life: time.Second}
		window, retry = flow.TimeOf(o.Limit), flow.TimeOf(o.Amount-left)
	case Estimate:
		left, retry = o.Limit-out.Cells.estimated(o.Life), c.Life-o.Life
	}
	return max(left, 0), min(window, MaxLife), min(max(retry, 0), MaxLife)
}
