package llm

import (
	"compress/gzip"
	"io"
	"iter"
)

// A gzipDecoder decompresses input that is pushed to it in chunks. A gzip.Reader pulls its input,
// so it runs in a coroutine that yields whenever it needs more. Nothing runs concurrently with the
// caller, and a chunk has been consumed when write returns.
type gzipDecoder struct {
	input []byte
	next  func() (struct{}, bool)
	stop  func()
}

func newGzipDecoder(to func([]byte)) *gzipDecoder {
	u := new(gzipDecoder)
	u.next, u.stop = iter.Pull(func(yield func(struct{}) bool) {
		zr, err := gzip.NewReader(&chunkReader{u, yield})
		if err == nil {
			_, _ = io.Copy(writerFunc(to), zr) // truncated or corrupt input just ends the output
		}
	})
	return u
}

func (u *gzipDecoder) write(p []byte) {
	u.input = p
	u.next()
	u.input = nil // consumed, or the decoder has stopped
}

// close ends the input, which flushes what can be decoded of a truncated stream.
func (u *gzipDecoder) close() { u.stop() }

// A chunkReader is the coroutine's source of input.
type chunkReader struct {
	*gzipDecoder
	yield func(struct{}) bool
}

func (i *chunkReader) Read(p []byte) (int, error) {
	for len(i.input) == 0 {
		if !i.yield(struct{}{}) {
			return 0, io.ErrUnexpectedEOF
		}
	}
	n := copy(p, i.input)
	i.input = i.input[n:]
	return n, nil
}

// writerFunc adapts a function to io.Writer.
type writerFunc func([]byte)

func (w writerFunc) Write(p []byte) (int, error) {
	w(p)
	return len(p), nil
}
