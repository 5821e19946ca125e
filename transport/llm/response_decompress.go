package llm

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/zstd"
)

const (
	maxCodings = 3
	// maxZstdWindow is the largest window that the zstd command accepts by default.
	maxZstdWindow = 128 << 20

	tooLarge      = "The body of the request is too large."
	unknownCoding = "The Content-Encoding of the request is not supported: use gzip, deflate, br, zstd or none."
)

var errUnknownCoding = errors.New("unknown content coding")

// decompress undoes the Content-Encoding of a request's body. Its other results are as for parseRequest.
func decompress(body []byte, fields []string, maxBody int64) (_ []byte, status int, reason string) {
	codings := strings.Fields(strings.ToLower(strings.ReplaceAll(strings.Join(fields, " "), ",", " ")))
	if len(codings) > maxCodings {
		return nil, http.StatusUnsupportedMediaType, unknownCoding
	}
	for _, coding := range slices.Backward(codings) {
		decoder, err := newDecoder(coding, body)
		if err == nil {
			body, err = io.ReadAll(io.LimitReader(decoder, maxBody+1))
			_ = decoder.Close() // reading has reported any error
		}
		switch {
		case errors.Is(err, errUnknownCoding):
			return nil, http.StatusUnsupportedMediaType, unknownCoding
		case int64(len(body)) > maxBody, errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
			return nil, http.StatusRequestEntityTooLarge, tooLarge
		case err != nil:
			return nil, http.StatusBadRequest, "The body of the request is not valid " + coding + " data."
		}
	}
	return body, 0, ""
}

func newDecoder(coding string, body []byte) (io.ReadCloser, error) {
	in := bytes.NewReader(body)
	switch coding {
	case "identity":
		return io.NopCloser(in), nil
	case "gzip", "x-gzip":
		return gzip.NewReader(in)
	case "deflate":
		if decoder, err := zlib.NewReader(in); err == nil {
			return decoder, nil
		}
		return flate.NewReader(bytes.NewReader(body)), nil // some clients omit the zlib header
	case "br":
		return io.NopCloser(brotli.NewReader(in)), nil
	case "zstd":
		decoder, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		return decoder.IOReadCloser(), nil
	}
	return nil, errUnknownCoding
}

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
