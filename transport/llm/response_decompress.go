package llm

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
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
