package api_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
)

func TestServedReachesTheNode(t *testing.T) {
	h := newHall(t)
	c := dialed(t, api.ClientConfig{Endpoints: []string{h.addr}, Deadline: time.Minute})
	want := policy.Served{Model: "m\xff", ServiceTier: "flex", CacheRead: 4, CacheWrite: 3, CacheWrite1h: 2, PromptTokens: 9}
	want.Extras = &policy.Extras{Media: map[string]int64{"audio_input": 2}, Tools: map[string]int64{"web_search": 1}}
	if _, err := c.Settle(policy.WithServed(t.Context(), want), "id", nil); err != nil {
		t.Fatal(err)
	}
	if want.Model = "m\ufffd"; !reflect.DeepEqual(h.served.Load(), want) {
		t.Errorf("the node got %+v, want %+v", h.served.Load(), want)
	}
}
