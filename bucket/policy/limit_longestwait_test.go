package policy

import (
	"testing"
	"time"
)

func TestLongestWait(t *testing.T) {
	set, err := Parse("limits", []byte(`{version: 1, policies: {
	plain: {key: [user], limits: [{rate: 1/s}]},
	queue: {when: {route: /q}, key: [user], limits: [{rate: 1/s}], max_wait: 2s},
	front: {when: {route: /f}, key: [user], limits: [{rate: 1/s}], with: [back]},
	back: {when: {route: /f}, key: [], protect: true}}}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		req  Request
		want time.Duration
	}{
		{Request{Policy: "plain", MaxWait: AnyWait}, 0},
		{Request{Policy: "unknown", MaxWait: AnyWait}, 0},
		{Request{Policy: "queue"}, 0},
		{Request{Policy: "queue", MaxWait: AnyWait, CheckOnly: true}, 0},
		{Request{Policy: "queue", MaxWait: AnyWait}, 2 * time.Second},
		{Request{Policy: "queue", MaxWait: time.Second}, time.Second},
		{Request{Policy: "front", MaxWait: time.Minute}, time.Minute},
		{Request{Attributes: map[string]string{"route": "/q"}, MaxWait: AnyWait}, 2 * time.Second},
		{Request{Attributes: map[string]string{"route": "/"}, MaxWait: AnyWait}, 0},
	} {
		if got := set.LongestWait(&c.req); got != c.want {
			t.Errorf("%+v: %v, want %v", c.req, got, c.want)
		}
	}
}
