package cell

import "time"

// Denial returns an outcome of a hit that its library reads as a denial for some time. It stands in for the real one when a policy denies.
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

// Undo returns the operation that takes back an admitted hit. It is false if the library counts denied hits too.
func (o *Op) Undo(out *Outcome) (undo Op, needed bool) {
	undo = *o
	undo.Amount, undo.Flags = -out.Taken, IfPositive
	return undo, o.Verb > Block
}

// Level describes the library's limit after a denied hit: what is left of it, its window, and about when the hit would be admitted.
func (o *Op) Level(out *Outcome) (left int64, window, retry time.Duration) {
	c := out.Cells[0]
	left, window, retry = o.Limit-c.Value, o.Life, c.Life
	switch o.Verb {
	case Block:
		retry = out.Cells[1].Life
	case Flow:
		left, window, retry = o.Left(c.Life), o.TimeOf(o.Limit), o.Wait(c.Life)
	case Refill:
		flow := Op{Rate: o.Rate, Life: time.Second}
		window, retry = flow.TimeOf(o.Limit), flow.TimeOf(o.Amount-left)
	case Estimate:
		left, retry = o.Limit-out.Cells.estimated(o.Life), c.Life-o.Life
	}
	return max(left, 0), min(window, MaxLife), min(max(retry, 0), MaxLife)
}
