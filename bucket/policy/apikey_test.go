package policy_test

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func hashOf(key string) string {
	h := sha256.Sum256([]byte(key))
	return hex.EncodeToString(h[:])
}

const oneLimit = "\npolicies: {a: {key: [user], limits: [{rate: 1/s}]}}"

// TestAPIKeysText: what a file says of API keys, and each mistake with its place. No message has the text of a key.
func TestAPIKeysText(t *testing.T) {
	set, err := policy.Parse("f", []byte("version: 1\napi_keys:\n  required: true\n  keys:\n    - {hash: "+strings.ToUpper(hashOf("k1"))+
		", user: ann, tenant: acme, tier: paid, addresses: [192.0.2.7/24, \"2001:db8::1\"]}"+oneLimit))
	if err != nil {
		t.Fatal(err)
	}
	k := set.APIKey(policy.HashKey("bearer  k1 "))
	if a := set.APIKeys(); a.Attribute != "api_key" || !a.Required || k == nil || k.User != "ann" || k.Tenant != "acme" || k.Tier != "paid" || len(k.Addresses) != 2 {
		t.Errorf("%+v %+v", a, k)
	}
	for from, want := range map[string]bool{
		"192.0.2.99": true, "::ffff:192.0.2.1": true, "192.0.2.1:80": true, "192.0.3.1": false, "2001:db8::1": true, "2001:db8::2": false, "": false, "x": false,
		"192.0.0.0/16": false,
	} {
		if got := k.IsFor(&policy.Request{Attributes: map[string]string{"ip": from}}); got != want {
			t.Errorf("from %q: %v, want %v", from, got, want)
		}
	}
	h := hashOf("k1")
	for section, want := range map[string]string{
		"{keys: [{hash: secret-text, user: ann}]}":                         "f:2:26: api_keys: key 1: hash: want the SHA-256 of the key as 64 hex digits",
		"{keys: [{user: ann}]}":                                            `api_keys: key 1: field "hash" is missing`,
		"{keys: [{hash: " + h + "}]}":                                      "the key has no owner",
		"{keys: [{hash: " + h + ", user: a}, {hash: " + h + ", user: b}]}": "same hash as key 1",
		"{keys: [{hash: " + h + ", user: a, addresses: [here]}]}":          "addresses: ",
		"{keys: [{hash: " + h + ", user: a, addresses: []}]}":              "an empty list allows no address",
		"{attribute: user}":                                                "attribute: user is reserved for the key's owner",
		"{require: true}":                                                  `did you mean "required"?`,
		"{keys: [{hash: " + h + ", user: \"a\\nb\"}]}":                     "user: want printable text",
		"{attribute: ip2}\nattributes: {ip2: {ipv4: 32}}":                  "is declared as an address",
		"{keys: {" + h + ": {user: ann}}}":                                 "found a mapping: want a list of keys",
	} {
		_, err := policy.Parse("f", []byte("version: 1\napi_keys: "+section+oneLimit))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret-text") {
			t.Errorf("%s: %v, want %s", section, err, want)
		}
	}
}

// TestAPIKeysDefinition: a set that a program makes knows the same keys, and finds the same mistakes.
func TestAPIKeysDefinition(t *testing.T) {
	set, err := policy.Parse("f", []byte("version: 1\napi_keys: {keys: [{hash: "+hashOf("k1")+", user: ann}]}"+oneLimit))
	if err != nil {
		t.Fatal(err)
	}
	again, err := set.Definition().Set()
	if err != nil || again.APIKey(policy.HashKey("k1")) == nil || !again.Definition().Attributes["api_key"].Hash {
		t.Errorf("made again: %v", err)
	}
	_, err = policy.Definition{APIKeys: &policy.APIKeys{Keys: []policy.APIKey{{User: "ann"}}}}.Set()
	if !errors.Is(err, policy.ErrInvalidPolicy) || !strings.Contains(err.Error(), "api_keys: key 1: hash is missing") {
		t.Error(err)
	}
}
