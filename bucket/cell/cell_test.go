package cell

import (
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket"
)

func (p *Pair) age(by time.Duration) {
	for i := range p {
		if p[i].Life -= by; p[i].Life < 0 {
			p[i] = Cell{}
		}
	}
}

// TestAsTokenBucket: Flow decides as a token bucket does, and Refill as one that sees whole seconds only.
func TestAsTokenBucket(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		op := Op{Verb: Flow, Limit: rapid.Int64Range(0, 30).Draw(t, "burst"), Rate: rapid.SampledFrom([]int64{1, 2, 5, 8, 100}).Draw(t, "rate"), Life: time.Second}
		tick := time.Nanosecond
		if rapid.Bool().Draw(t, "whole seconds") {
			op.Verb, tick = Refill, time.Second
		}
		limit := bucket.Limit{Count: op.Rate, Per: op.Life, Burst: op.Limit}
		model, pair, now := bucket.Full(&limit, 0), Pair{}, time.Duration(0)
		for range 50 {
			pause := time.Duration(rapid.IntRange(0, 40).Draw(t, "pause")) * 50 * time.Millisecond
			pair.age(pause)
			now, op.Amount = now+pause, rapid.Int64Range(0, 9).Draw(t, "amount")
			out, want := pair.Apply(&op, int64(now)), model.Take(&limit, bucket.Instant(now.Truncate(tick)), op.Amount)
			if left, _, _ := op.Level(&out); out.Denied == want.Allowed || left != want.Remaining {
				t.Fatalf("%+v with %d left, want %+v", out, left, want)
			}
		}
	})
}

// TestWholeBurst: rounding to nanoseconds neither adds a token nor loses one.
func TestWholeBurst(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		op := Op{Verb: Flow, Amount: 1, Limit: rapid.Int64Range(1, 200).Draw(t, "burst"), Rate: rapid.Int64Range(1, 1e6).Draw(t, "rate"), Life: time.Second}
		var p Pair
		for left := op.Limit - 1; left >= -1; left-- {
			if out := p.Apply(&op, 0); out.Denied != (left < 0) || op.Left(p[0].Life) != max(left, 0) {
				t.Fatalf("%+v, want %d left", out, left)
			}
		}
	})
}

func TestEncoding(t *testing.T) {
	op, out := Op{Flow, AtMost, -2, 3, 4, 5, 6}, Outcome{Pair{{}, {true, -1, 300}}, 1, true, true, WrongKind}
	if got := hex.EncodeToString(op.Append(nil)) + " " + hex.EncodeToString(out.Append(nil)); got != "0780040303040506 2e0201ac02" {
		t.Errorf("%s: another form needs another frame version", got)
	}
	longest := string((&Op{Count, 1 << 15, -MaxValue, MaxValue, MaxValue, Forever, MaxLife}).Append(nil))
	if len(longest)*MaxOps > MaxBytes {
		t.Errorf("an operation has %d bytes", len(longest))
	}
	for _, wrong := range []string{strings.Repeat(longest, MaxOps+1), longest[:9], string((&Op{Verb: Flow}).Append(nil))} {
		if _, err := ReadOps(nil, []byte(wrong)); !errors.Is(err, ErrBytes) {
			t.Errorf("%.20q: %v", wrong, err)
		}
	}
}

// staysInRange applies operations of all kinds to one pair, which must stay one that a table can store.
func staysInRange(t rapid.TB, ops []Op) {
	var p Pair
	for i, o := range ops {
		if !o.Valid() {
			continue
		}
		out, read := p.Apply(&o, int64(i)*3e8), make([]Outcome, 1)
		for _, c := range p {
			if max(c.Value, -c.Value) > MaxValue || c.Life < 0 || c.Life > MaxLife && c.Life != Forever || !c.Exists && c != (Cell{}) {
				t.Fatalf("%+v after %+v", c, ops[:i+1])
			}
		}
		if err := ReadOutcomes(read, out.Append(nil)); err != nil || read[0] != out {
			t.Fatalf("%+v is read as %+v, %v", out, read, err)
		}
		if again, err := ReadOps(nil, o.Append(nil)); err != nil || !slices.Equal(again, []Op{o}) {
			t.Fatalf("%+v is read as %+v, %v", o, again, err)
		}
	}
}

func TestExtremes(t *testing.T) {
	number, life := rapid.SampledFrom([]int64{0, 1, 3, 1e9, MaxValue}), rapid.SampledFrom([]time.Duration{0, 1, time.Second, MaxLife, Forever})
	op := rapid.Custom(func(t *rapid.T) Op {
		return Op{
			Verb(rapid.IntRange(0, int(Log)).Draw(t, "verb")), Flags(rapid.Uint16().Draw(t, "flags")), number.Draw(t, "more") - number.Draw(t, "less"),
			number.Draw(t, "limit"), number.Draw(t, "rate"), life.Draw(t, "life"), life.Draw(t, "span"),
		}
	})
	rapid.Check(t, func(t *rapid.T) { staysInRange(t, rapid.SliceOfN(op, 50, 50).Draw(t, "ops")) })
}

func FuzzBytes(f *testing.F) {
	for verb := range numVerbs {
		f.Add((&Op{verb, 0, 1, 2, 3, 4, 5}).Append((&Op{Verb: Set, Amount: -MaxValue, Life: Forever}).Append(nil)))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		ReadOutcomes(make([]Outcome, 2), b)
		if ops, err := ReadOps(nil, b); err == nil {
			staysInRange(t, ops)
		}
	})
}
