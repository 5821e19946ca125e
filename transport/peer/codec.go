package peer

import (
	"fmt"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
)

// frame is the only message type of the gRPC service: raw bytes, which are copied on send and on
// receive.
type frame struct{ b []byte }

// contentSubtype names the codec on the wire.
const contentSubtype = "drossel-frame"

func init() { encoding.RegisterCodecV2(codec{}) }

// codec passes frames through unchanged. gRPC retains the result of Marshal until it is written, so
// Marshal copies the frame into a pooled buffer, and the caller may reuse its own at once.
type codec struct{}

func (codec) Name() string { return contentSubtype }

// sendBuffers has finer sizes than gRPC's default pool, which clears 1 MiB for any frame above 32 KiB.
var sendBuffers = mem.NewTieredBufferPool(2<<10, 4<<10, 8<<10, 16<<10, 32<<10, 64<<10, 128<<10, 256<<10, 512<<10, 1<<20)

func (codec) Marshal(v any) (mem.BufferSlice, error) {
	f, ok := v.(*frame)
	if !ok {
		return nil, fmt.Errorf("codec %s cannot carry a %T", contentSubtype, v)
	}
	return mem.BufferSlice{mem.Copy(f.b, sendBuffers)}, nil
}

func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	f, ok := v.(*frame)
	if !ok {
		return fmt.Errorf("codec %s cannot carry a %T", contentSubtype, v)
	}
	n := data.Len()
	if cap(f.b) < n {
		f.b = make([]byte, n, max(n, 2*cap(f.b)))
	}
	f.b = f.b[:n]
	data.CopyTo(f.b)
	return nil
}
