package engine

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestSpellingsOfAPIKey(t *testing.T) {
	e := startEngine(t, "api_keys: {keys: [{hash: "+policy.HashKey("k").String()+", user: ann}]}\n"+
		"policies: {api: {key: [api_key], limits: [{rate: 10/d}]}}")
	expect := func(text string, remaining int64) {
		t.Helper()
		attributes := map[string]string{"api_key": text}
		if d := check(t, e, policy.Request{Policy: "api", Attributes: attributes}); d.Remaining != remaining {
			t.Errorf("%q: %+v, want %d remaining", text, d, remaining)
		}
		if attributes["api_key"] != text {
			t.Errorf("%q: the caller's attributes were changed", text)
		}
	}
	for i, text := range []string{"Bearer k", "k", "BEARER k", "Bearer  k", " Bearer k", "Bearer \tk", " k\n"} {
		expect(text, int64(9-i))
	}
}
