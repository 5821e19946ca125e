package llmproxy

import (
	"bytes"
	"io"
)

// minHeldBack is the shortest prefix of a secret that is held back until the next read. A chunk of
// a stream may end in a shorter prefix by chance, and must not stall. So a secret that is split
// that early reveals its first bytes, such as "sk-".
const minHeldBack = 4

// A masker replaces secrets in a stream with as many asterisks, so that Content-Length stays correct.
type masker struct {
	io.ReadCloser
	secrets [][]byte
	tail    []byte // the end of the data so far, if a secret starts with it
	sent    int    // how much of tail was returned already
}

// maskBody returns a body without the secrets. It stays writable if it is a WebSocket.
func maskBody(body io.ReadCloser, secrets [][]byte) io.ReadCloser {
	m := &masker{ReadCloser: body, secrets: secrets}
	if w, ok := body.(io.Writer); ok {
		return struct {
			io.ReadCloser
			io.Writer
		}{m, w}
	}
	return m
}

// Read implements io.Reader. p must be at least as long as every secret.
func (m *masker) Read(p []byte) (int, error) {
	for len(p) > len(m.tail) {
		kept := copy(p, m.tail)
		n, err := m.ReadCloser.Read(p[kept:])
		data, partial := p[:kept+n], 0
		for _, s := range m.secrets {
			mask(data, s)
		}
		if err != io.EOF {
			for _, s := range m.secrets {
				partial = max(partial, overlap(data, s))
			}
		}
		from := m.sent
		to := len(data)
		tailStart := len(data) - partial
		if partial >= minHeldBack {
			to = max(from, tailStart)
		}
		m.tail, m.sent = append(m.tail[:0], data[tailStart:]...), to-tailStart
		if n = copy(p, data[from:to]); n > 0 || err != nil {
			return n, err
		}
	}
	return 0, io.ErrShortBuffer
}

func mask(data, secret []byte) {
	for i := bytes.Index(data, secret); i >= 0; i = bytes.Index(data, secret) {
		for j := range secret {
			data[i+j] = '*'
		}
		data = data[i+len(secret):]
	}
}

// overlap returns the length of the longest proper prefix of secret that data ends with.
func overlap(data, secret []byte) int {
	for end := data[max(0, len(data)-len(secret)+1):]; len(end) > 0; end = end[1:] {
		if end[0] == secret[0] && bytes.HasPrefix(secret, end) {
			return len(end)
		}
	}
	return 0
}
