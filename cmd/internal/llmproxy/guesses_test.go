package llmproxy

import (
	"encoding/base64"
	"testing"
)

func TestInvalidKeysAreLimitedByAddress(t *testing.T) {
	r := newRig(t, "api_keys: {invalid: guesses}\npolicies: {guesses: {key: [ip], limits: [{quota: 2/year}]}}",
		trusting("127.0.0.1/32"))
	const guesser, wrong = "X-Forwarded-For: 192.0.2.1", "Authorization: Bearer wrong"
	r.expect(200, "POST "+chatPath, asAnn, guesser)
	r.expect(401, "POST "+chatPath, guesser) // no key is no guess
	r.expect(401, "POST "+chatPath, wrong, guesser)
	r.expect(401, "POST "+chatPath, wrong, guesser)
	valid, invalid := r.expect(429, "POST "+chatPath, asAnn, guesser), r.expect(429, "POST "+chatPath, wrong, guesser)
	if valid.body != invalid.body || len(valid.Header) != len(invalid.Header) || valid.Header.Get("Retry-After") == "" {
		t.Errorf("a valid key gets\n%s\nand an invalid one\n%s", valid.wire, invalid.wire)
	}
	r.expect(200, "POST "+chatPath, asAnn, "X-Forwarded-For: 192.0.2.2")
}

func TestKeyInBasicCredentials(t *testing.T) {
	r := newRig(t, tenantLimits)
	res := r.expect(200, "POST "+chatPath, "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(annKey+":")))
	if got := res.forwarded.Header.Get("Authorization"); res.attributes["user"] != "ann" || got != "Bearer "+providerKey {
		t.Errorf("attributes %v, and the provider got %q", res.attributes, got)
	}
}
