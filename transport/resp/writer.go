package resp

import (
	"errors"
	"strconv"
	"time"

	"github.com/tidwall/redcon"

	"github.com/drossel-dev/drossel/bucket/cell"
	"github.com/drossel-dev/drossel/transport/door"
)

// A writer buffers encoded replies. The only RESP3 types that it uses are null and maps. Everything
// else is encoded as in RESP2.
type writer struct {
	bytes []byte
	resp3 bool
}

func (w *writer) ok() { w.bytes = redcon.AppendOK(w.bytes) }

func (w *writer) status(text string) { w.bytes = redcon.AppendString(w.bytes, text) }

// A codedError starts with its own Redis error code, which replaces ERR.
type codedError string

// Error implements error.
func (c codedError) Error() string { return string(c) }

func (w *writer) error(err error) {
	code := "ERR "
	switch _, hasCode := err.(codedError); {
	case hasCode:
		code = ""
	case errors.Is(err, door.ErrUnauthenticated):
		code = "WRONGPASS "
	case errors.Is(err, door.ErrForbidden):
		code = "NOPERM "
	case errors.Is(err, cell.WrongKind):
		code = "WRONGTYPE "
	case errors.Is(err, cell.NoRoom):
		code = "OOM "
	}
	w.bytes = redcon.AppendError(w.bytes, code+err.Error())
}

func (w *writer) array(n int) *writer {
	w.bytes = redcon.AppendArray(w.bytes, n)
	return w
}

// pairs starts a map with n entries, which is a flat array in RESP2.
func (w *writer) pairs(n int) *writer {
	if !w.resp3 {
		return w.array(2 * n)
	}
	head := len(w.bytes)
	w.array(n).bytes[head] = '%'
	return w
}

func (w *writer) null() *writer {
	if w.resp3 {
		w.bytes = append(w.bytes, "_\r\n"...)
	} else {
		w.bytes = redcon.AppendNull(w.bytes)
	}
	return w
}

func (w *writer) int(n int64) *writer {
	w.bytes = redcon.AppendInt(w.bytes, n)
	return w
}

func (w *writer) text(text string) *writer {
	w.bytes = redcon.AppendBulkString(w.bytes, text)
	return w
}

// digits writes an integer as a bulk string.
func (w *writer) digits(n int64) *writer {
	w.bytes = redcon.AppendBulkInt(w.bytes, n)
	return w
}

// number writes a float as a bulk string, with Lua's precision.
func (w *writer) number(n float64) *writer {
	var buf [32]byte
	w.bytes = redcon.AppendBulk(w.bytes, strconv.AppendFloat(buf[:0], n, 'g', 14, 64))
	return w
}

// bit writes 1 or 0.
func (w *writer) bit(b bool) *writer {
	if b {
		return w.int(1)
	}
	return w.int(0)
}

// boolean writes a Lua boolean as Redis converts it: 1 for true, and null for false.
func (w *writer) boolean(b bool) *writer {
	if b {
		return w.int(1)
	}
	return w.null()
}

// value writes the reply to GET.
func (w *writer) value(c cell.Cell) *writer {
	if c.Exists {
		return w.digits(c.Value)
	}
	return w.null()
}

// milliseconds returns the reply to PTTL. It rounds up, so that the counter has expired once a
// client has waited that long.
func milliseconds(c cell.Cell) int64 {
	switch {
	case !c.Exists:
		return -2
	case c.Life == cell.Forever:
		return -1
	}
	return (c.Life + time.Millisecond - 1).Milliseconds()
}

// seconds returns the reply to TTL.
func seconds(c cell.Cell) int64 {
	ms := milliseconds(c)
	if ms < 0 {
		return ms
	}
	return (ms + 500) / 1000
}
