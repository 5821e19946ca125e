package traces

import (
	"bytes"
	"errors"
	"io"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"
)

// The exporters register gzip for all gRPC servers of the process, also while traces are off, and that can't be undone. Without a bound, a few
// kilobytes from a caller who has shown no token yet would become megabytes. The answers of collectors are small.
func init() { encoding.RegisterCompressor(boundedGzip{encoding.GetCompressor(gzip.Name)}) }

const maxUnpacked = 64 << 10

type boundedGzip struct{ encoding.Compressor }

func (g boundedGzip) Decompress(packed io.Reader) (io.Reader, error) {
	r, err := g.Compressor.Decompress(packed)
	if err != nil {
		return nil, err
	}
	if c, ok := r.(io.Closer); ok {
		defer c.Close()
	}
	message, err := io.ReadAll(io.LimitReader(r, maxUnpacked+1))
	if len(message) > maxUnpacked {
		return nil, errors.New("the message has more than 64 KiB: send it without compression")
	}
	return bytes.NewReader(message), err
}
