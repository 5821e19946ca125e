package traces

import (
	"bytes"
	"errors"
	"io"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"
)

// Importing the exporters irreversibly registers gzip for all gRPC servers in the process, even if
// tracing is off. Replace it with a bounded version, so that an unauthenticated caller cannot
// expand a few kilobytes to megabytes. Responses from collectors fit within the bound.
func init() { encoding.RegisterCompressor(boundedGzip{encoding.GetCompressor(gzip.Name)}) }

const maxDecompressed = 64 << 10

type boundedGzip struct{ encoding.Compressor }

func (g boundedGzip) Decompress(compressed io.Reader) (io.Reader, error) {
	r, err := g.Compressor.Decompress(compressed)
	if err != nil {
		return nil, err
	}
	if c, ok := r.(io.Closer); ok {
		defer c.Close()
	}
	message, err := io.ReadAll(io.LimitReader(r, maxDecompressed+1))
	if len(message) > maxDecompressed {
		return nil, errors.New("the message has more than 64 KiB: send it without compression")
	}
	return bytes.NewReader(message), err
}
