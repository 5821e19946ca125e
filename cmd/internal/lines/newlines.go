package lines

import (
	"bytes"
	"io"
)

// A newlineReader converts the line endings CRLF and CR to LF.
type newlineReader struct {
	r       io.Reader
	afterCR bool // the last byte read from r was a CR
}

func (r *newlineReader) Read(b []byte) (int, error) {
	n, err := r.r.Read(b)
	if !r.afterCR && bytes.IndexByte(b[:n], '\r') < 0 {
		return n, err
	}
	out := b[:0]
	for _, c := range b[:n] {
		switch {
		case c == '\r':
			out = append(out, '\n')
		case c != '\n' || !r.afterCR:
			out = append(out, c)
		}
		r.afterCR = c == '\r'
	}
	return len(out), err
}
