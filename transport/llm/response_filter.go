package llm

// maxBuffered is how much of an event is buffered while it might still be usage-only. Normally the
// first few fields settle that.
const maxBuffered = 64 << 10

// A usageFilter removes the usage-only event from a stream, for callers that did not request it.
// Such callers often index the first choice, and would fail on that event. All other bytes pass
// unchanged.
type usageFilter struct {
	buffered   []byte // the start of the current event
	out        []byte
	forwarding bool // the rest of the current event is forwarded
	events     int
	action     action // applied to the last byte
	wasCR      bool
}

// An action is what a usageFilter does with a line.
type action uint8

const (
	actionForward action = iota
	actionBuffer
	actionDrop
)

// feed writes a chunk of a stream to r, and returns the bytes to forward to the caller. The result
// is valid until the next call.
func (f *usageFilter) feed(r *Reader, p []byte) []byte {
	f.out = f.out[:0]
	for len(p) > 0 {
		end := lineEnd(p) + 1
		if end == 0 {
			end = len(p)
		}
		line := p[:end]
		p = p[end:]
		_, _ = r.Write(line) // it never fails
		// The LF of a CR LF gets the same action as its CR.
		if !f.wasCR || line[0] != '\n' {
			f.action = f.decide(r, len(line))
		}
		f.wasCR = line[len(line)-1] == '\r'
		f.apply(line)
	}
	return f.out
}

// decide returns the action for the n bytes of a line, or part of one, that r has just read.
func (f *usageFilter) decide(r *Reader, n int) action {
	resp := &r.state
	_, isStream := r.format.reader.(*sseParser)
	switch {
	case !isStream:
		return actionForward
	case f.events != resp.events: // the line ended an event
		f.events = resp.events
		wasHeld := !f.forwarding
		f.forwarding = false
		if wasHeld && resp.last.isUsageOnly() {
			return actionDrop
		}
		return actionForward
	case f.forwarding:
		return actionForward
	case resp.event.hasChoice, len(f.buffered)+n > maxBuffered:
		f.forwarding = true
		return actionForward
	}
	return actionBuffer
}

func (f *usageFilter) apply(line []byte) {
	switch f.action {
	case actionBuffer:
		f.buffered = append(f.buffered, line...)
		return
	case actionForward:
		f.out = append(append(f.out, f.buffered...), line...)
	}
	f.buffered = f.buffered[:0]
}

// flush returns the bytes that are still buffered at the end of a stream.
func (f *usageFilter) flush(r *Reader) []byte {
	if r.state.event.isUsageOnly() {
		return nil
	}
	return f.buffered
}
