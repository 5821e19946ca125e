package api

import (
	"fmt"
	"testing"
)

func TestEditThatAddsNotifyNeedsWebhook(t *testing.T) {
	a := newAdmin(t)
	apply := func(entries string, status int, want string) {
		t.Helper()
		body := fmt.Sprintf(`{"text": %q, "refuse_loss": "none"}`, "{version: 1, policies: {"+entries+"}}")
		expect(t, a, []exchange{{"POST /v1/policies/apply", body, status, want}})
	}
	const quota = "key: [user], limits: [{quota: 9/month, notify: [80%]}]"
	apply("old: {"+quota+"}", 200, "")
	a.LacksWebhook = true
	apply("old: {"+quota+"}, added: {"+quota+"}", 400, "--webhook-url")
	apply("old: {"+quota+"}, added: {key: [user], limits: [{credits: 5, notify_below: 1}]}", 400, "--webhook-url")
	apply("old: {"+quota+"}, added: {key: [user], limits: [{rate: 5/s}]}", 200, "")
	apply("renamed: {formerly: old, "+quota+"}", 200, "")
}
