package reservations

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

func TestFullRelayRefusesAndKeepsWhatItHas(t *testing.T) {
	r := &relay{pending: make(map[string]relayRequest)}
	r.apply = func(_ context.Context, req relayRequest) (relayReply, error) {
		if err := r.retryLater(relayRequest{Verb: relaySettle, ID: "new"}); !errors.Is(err, ErrBacklog) {
			t.Errorf("a new settlement during the retries: %v", err)
		}
		return relayReply{}, r.retryLater(req)
	}
	for i := range maxPending {
		if err := r.retryLater(relayRequest{Verb: relaySettle, ID: fmt.Sprint(i)}); err != nil {
			t.Fatal(err)
		}
	}
	r.retry(t.Context())
	if r.len() != maxPending {
		t.Errorf("%d settlements are kept, want %d", r.len(), maxPending)
	}
}
