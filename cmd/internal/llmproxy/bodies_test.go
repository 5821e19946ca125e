package llmproxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestBodyBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBodyBudget(100)
		want := func(customer string, size int64, fits bool) {
			t.Helper()
			if b.acquire(t.Context(), customer, size) != fits {
				t.Errorf("%d bytes of %s: want %t", size, customer, fits)
			}
		}
		want("ann", 200, true)
		b.release("ann", 200)
		want("ann", 25, true)
		want("ann", 25, true)
		want("ann", 10, false)
		want("bob", 10, true)
		time.AfterFunc(time.Second, func() { b.release("ann", 25) })
		want("ann", 10, true)
	})
}

func TestBodiesOfUnknownLength(t *testing.T) {
	for _, tt := range []struct {
		size, held int64
		err        error
	}{
		{size: smallBody},
		{size: smallBody + 1, held: smallBody + 1},
		{size: largestBody + 5, held: largestBody},
		{size: 2 * smallBody, held: 2 * smallBody, err: io.ErrUnexpectedEOF},
	} {
		body := io.MultiReader(strings.NewReader(strings.Repeat("x", int(tt.size))))
		if tt.err != nil {
			body = io.MultiReader(body, iotest.ErrReader(tt.err))
		}
		b := newBodyBudget(4 * largestBody)
		r := httptest.NewRequest(http.MethodPost, "/", body)
		release, fits := b.admit(r, "ann")
		if !fits || b.held["ann"] != tt.held {
			t.Fatalf("%+v: fits = %t, with %d bytes held", tt, fits, b.held["ann"])
		}
		if n, err := io.Copy(io.Discard, r.Body); n != tt.size || err != tt.err {
			t.Errorf("%+v: read %d bytes, %v", tt, n, err)
		}
		release()
		if len(b.held) != 0 || b.free != 4*largestBody {
			t.Errorf("%+v: %d bytes are free at the end", tt, b.free)
		}
	}
}
