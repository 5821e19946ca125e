package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var errTest = errors.New("malformed test")

func Example() {
	errGreeting := errors.New("malformed greeting")
	greeting := append(binary.AppendUvarint(nil, 5), "hello..."...)

	r := New(greeting, errGreeting)
	fmt.Printf("%s\n", r.Field(10))
	fmt.Println(r.End())
	// Output:
	// hello
	// malformed greeting: 3 trailing bytes
}

// TestReads: what was appended is read, and nothing is left.
func TestReads(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		word, signed, number := rapid.Uint64().Draw(t, "word"), rapid.Int64().Draw(t, "signed"), rapid.Int64Min(0).Draw(t, "number")
		field := rapid.SliceOf(rapid.Byte()).Draw(t, "field")
		b := binary.BigEndian.AppendUint64([]byte{7}, word)
		b = binary.AppendUvarint(binary.AppendVarint(binary.AppendUvarint(b, word), signed), uint64(number))
		b = append(binary.AppendUvarint(b, uint64(len(field))), field...)
		r := New(b, errTest)
		if r.Byte() != 7 || r.Uint64() != word || r.Uvarint() != word || r.Varint() != signed || r.Duration() != time.Duration(number) {
			t.Fatal("a number is read as another")
		}
		if string(r.Field(len(field))) != string(field) || r.End() != nil {
			t.Fatal("the field is read as another: ", r.Err())
		}
	})
}

// TestBounds: what is out of range fails, with the caller's error and a reason.
func TestBounds(t *testing.T) {
	for _, c := range []struct {
		read func(r *Reader)
		b    string
		want string // "" if it is in range
	}{
		{func(r *Reader) { r.Byte() }, "", "unexpected end of input"},
		{func(r *Reader) { r.Uint64() }, "1234567", "unexpected end of input"},
		{func(r *Reader) { r.Bytes(2) }, "1", "unexpected end of input"},
		{func(r *Reader) { r.Uvarint() }, "\x80", "truncated or overlong varint"},
		{func(r *Reader) { r.Varint() }, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "truncated or overlong varint"},
		{func(r *Reader) { r.Int63() }, "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01", "value 18446744073709551615 exceeds the maximum of 9223372036854775807"},
		{func(r *Reader) { r.UpTo(3) }, "\x03", ""},
		{func(r *Reader) { r.UpTo(3) }, "\x04", "value 4 exceeds the maximum of 3"},
		{func(r *Reader) { r.Bytes(r.Count(3, 2) * 2) }, "\x021234", ""},
		{func(r *Reader) { r.Count(3, 2) }, "\x03123456789", "9 trailing bytes"},
		{func(r *Reader) { r.Count(3, 2) }, "\x0412345678", "4 entries in 8 bytes, want at most 3"},
		{func(r *Reader) { r.Count(3, 2) }, "\x03123", "3 entries in 3 bytes, want at most 1"},
		{func(r *Reader) { r.Field(3) }, "\x03123", ""},
		{func(r *Reader) { r.Field(3) }, "\x041234", "field of 4 bytes, want at most 3"},
		{func(r *Reader) { r.Field(3) }, "\x0312", "field of 3 bytes, want at most 2"},
		{func(r *Reader) { r.Fail("no %d", 1); r.Fail("no 2") }, "123", "no 1"},
	} {
		r := New([]byte(c.b), errTest)
		c.read(&r)
		switch err := r.End(); {
		case c.want == "" && err != nil:
			t.Errorf("%q: %v", c.b, err)
		case c.want != "" && (!errors.Is(err, errTest) || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%q: %v, want %q", c.b, err, c.want)
		}
	}
}

// TestInstants: what is further away than any instant is at the end of time.
func TestInstants(t *testing.T) {
	for _, c := range []struct{ now, away, before, after int64 }{
		{10, 3, 7, 13},
		{-10, math.MaxInt64, math.MinInt64, math.MaxInt64 - 10},
		{10, math.MaxInt64, 10 - math.MaxInt64, math.MaxInt64},
	} {
		b := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(c.away)), uint64(c.away))
		r := New(b, errTest)
		if before, after := r.Before(c.now), r.After(c.now); before != c.before || after != c.after || r.End() != nil {
			t.Errorf("%d away from %d: %d and %d, want %d and %d", c.away, c.now, before, after, c.before, c.after)
		}
	}
}

// FuzzReader: whatever is read of whatever bytes, no more is read than there is, and after a failure everything is zero.
func FuzzReader(f *testing.F) {
	f.Add([]byte("\x00\x01\x02\x03\x04\x05\x06\x07"), []byte("\x80\x01123456789\x02ab"))
	f.Fuzz(func(t *testing.T, order, b []byte) {
		r := New(b, errTest)
		for _, what := range order {
			failed, left, zero := r.Err() != nil, r.Left(), false
			switch what % 8 {
			case 0:
				zero = r.Byte() == 0
			case 1:
				zero = r.Uint64() == 0
			case 2:
				zero = r.Uvarint() == 0
			case 3:
				zero = r.Varint() == 0
			case 4:
				zero = r.UpTo(100) == 0
			case 5:
				zero = r.Count(100, 3) == 0
			case 6:
				zero = len(r.Bytes(int(what))) == 0
			case 7:
				zero = len(r.Field(100)) == 0
			}
			if r.Left() > left || r.Left() < 0 || failed && !zero || r.Err() != nil && r.Left() > 0 {
				t.Fatalf("%d bytes are left of %d, %v", r.Left(), left, r.Err())
			}
		}
	})
}
