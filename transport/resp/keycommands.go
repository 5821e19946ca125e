package resp

import (
	"fmt"
	"math"
	"time"

	"github.com/drossel-dev/drossel/bucket/cell"
)

// An operation parses the arguments that follow the keys of a command or script. It returns the
// counter operation to apply, and the function that writes the reply.
type operation func(*args) (cell.Op, replyFunc)

// onKey adapts an operation to a command with a single key.
func onKey(parse operation) func(*session, *args) {
	return func(s *session, a *args) {
		a.key = a.next()
		op, reply := parse(a)
		if a.more() {
			a.failf("too many arguments")
		}
		s.queueOp(op, step{one: reply}, a.key)
	}
}

func get(*args) (cell.Op, replyFunc) {
	return cell.Op{Verb: cell.Read}, func(w *writer, o *cell.Op, out *cell.Outcome) { w.value(out.Cells[o.Index()]) }
}

func ttl(convert func(cell.Cell) int64) operation {
	write := func(w *writer, o *cell.Op, out *cell.Outcome) { w.int(convert(out.Cells[o.Index()])) }
	return func(*args) (cell.Op, replyFunc) { return cell.Op{Verb: cell.Read}, write }
}

func set(a *args) (cell.Op, replyFunc) {
	op := cell.Op{Verb: cell.Set, Amount: a.amount(), Life: cell.Forever}
	if a.err != nil { // omit the value, which may be a secret meant for a real Redis
		a.err = fmt.Errorf("this is Drossel, which stores only integers up to %d: keep other data in Redis",
			cell.MaxValue)
	}
	for a.more() {
		switch option := a.keyword(); option {
		case "EX":
			op.Life = a.lifetime(time.Second)
		case "PX":
			op.Life = a.lifetime(time.Millisecond)
		case "NX":
			op.Flags |= cell.IfAbsent
		default:
			a.unknownKeyword(option, "EX, PX and NX")
		}
	}
	return op, func(w *writer, _ *cell.Op, out *cell.Outcome) {
		if out.Denied {
			w.null()
		} else {
			w.ok()
		}
	}
}

func setWithTTL(unit time.Duration) operation {
	return func(a *args) (op cell.Op, write replyFunc) {
		life := a.lifetime(unit)
		if a.err == nil {
			op, write = set(a)
		}
		op.Life = life
		return op, write
	}
}

func add(sign int64) operation {
	return func(a *args) (cell.Op, replyFunc) {
		op := counter(sign, cell.Forever, 0)
		if a.more() {
			op.Amount *= a.amount()
		}
		return op, replyCount
	}
}

func expire(unit time.Duration) operation {
	return func(a *args) (cell.Op, replyFunc) {
		op := cell.Op{Verb: cell.Expire, Life: duration(float64(a.intIn(math.MinInt64, math.MaxInt64)), unit)}
		if a.more() {
			if option := a.keyword(); option != "NX" {
				a.unknownKeyword(option, "NX")
			}
			op.Flags = cell.IfAbsent
		}
		return op, func(w *writer, _ *cell.Op, out *cell.Outcome) { w.bit(!out.Denied) }
	}
}

func (s *session) del(a *args) {
	s.queueOp(cell.Op{Verb: cell.Delete}, step{all: replyExisting}, a.rest...)
}

func (s *session) exists(a *args) {
	s.queueOp(cell.Op{Verb: cell.Read}, step{all: replyExisting}, a.rest...)
}

func (s *session) mget(a *args) {
	s.queueOp(cell.Op{Verb: cell.Read}, step{all: replyValues}, a.rest...)
}

func replyValues(w *writer, calls []cell.Call) {
	w.array(len(calls))
	for i := range calls {
		w.value(calls[i].Outcome.Cells[calls[i].Op.Index()])
	}
}

func replyExisting(w *writer, calls []cell.Call) {
	var n int64
	for i := range calls {
		if c := &calls[i]; c.Outcome.Cells[c.Op.Index()].Exists {
			n++
		}
	}
	w.int(n)
}
