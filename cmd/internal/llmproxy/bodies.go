package llmproxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"time"
)

const (
	smallBody   = 256 << 10 // up to this size, a body never waits
	largestBody = 32 << 20  // a larger one is refused without being read
	bodyWait    = 30 * time.Second
)

// A bodyBudget bounds the memory of request bodies, which are kept until their calls end. Without it, one batch
// of images could get the node killed. It is safe for concurrent use.
type bodyBudget struct {
	mu    sync.Mutex
	free  int64
	held  map[string]int64 // by customer
	freed chan struct{}    // closed and replaced at each release
}

func newBodyBudget(bytes int64) *bodyBudget {
	return &bodyBudget{free: bytes, held: make(map[string]int64), freed: make(chan struct{})}
}

// admit waits until the body of r fits, and reports whether it does. The caller must then call release.
// A body of unknown length counts as the largest while it is read, and replaces r.Body.
func (b *bodyBudget) admit(r *http.Request, customer string) (release func(), fits bool) {
	size := r.ContentLength
	if size < 0 {
		size = readAhead(r, smallBody)
	}
	if size <= smallBody || size > largestBody {
		return func() {}, true
	}
	if r.ContentLength < 0 {
		size = largestBody
	}
	if !b.acquire(r.Context(), customer, size) {
		return nil, false
	}
	if r.ContentLength < 0 {
		size = min(readAhead(r, largestBody), largestBody)
		b.release(customer, largestBody-size)
	}
	return func() { b.release(customer, size) }, true
}

// readAhead returns the length of a body, or limit+1 if it is longer. The body can still be read whole.
func readAhead(r *http.Request, limit int64) int64 {
	head, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	var rest io.Reader = r.Body
	if err != nil {
		rest = failedReader{err}
	}
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(head), rest), r.Body}
	return int64(len(head))
}

// A failedReader repeats the error of a body, which might otherwise seem to have ended.
type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }

// acquire waits until a body fits, and reports whether it does. The caller must then release it.
func (b *bodyBudget) acquire(ctx context.Context, customer string, size int64) bool {
	ctx, cancel := context.WithTimeout(ctx, bodyWait)
	defer cancel()
	for {
		freed := b.take(customer, size)
		if freed == nil {
			return true
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return false
		}
	}
}

// take returns nil if the body fits, and otherwise a channel to wait on. A customer holds at most as much as
// they leave to others. A single body always fits.
func (b *bodyBudget) take(customer string, size int64) <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.held) > 0 && b.held[customer]+size > b.free-size {
		return b.freed
	}
	b.held[customer] += size
	b.free -= size
	return nil
}

func (b *bodyBudget) release(customer string, size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.free += size
	b.held[customer] -= size
	if b.held[customer] == 0 {
		delete(b.held, customer)
	}
	close(b.freed)
	b.freed = make(chan struct{})
}
