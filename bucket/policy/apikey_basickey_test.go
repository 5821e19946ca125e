package policy

import (
	"encoding/base64"
	"testing"
)

func TestKeyOf(t *testing.T) {
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	for text, want := range map[string]string{
		"secret":                         "secret",
		"Bearer secret":                  "secret",
		"Basic " + encode("secret:"):     "secret",
		"basic  " + encode("secret"):     "secret",
		"Basic " + encode("secret:X"):    "secret",
		"Basic " + encode(":secret"):     "secret",
		"BASIC " + encode("api:sec:ret"): "sec:ret",
		"Basic " + encode(":"):           "Basic " + encode(":"),
		"Basic not base64":               "Basic not base64",
		"Basically" + encode("a:secret"): "Basically" + encode("a:secret"),
	} {
		if got := KeyOf(text); got != want || HashKey(text) != HashKey(want) {
			t.Errorf("KeyOf(%q) = %q, want %q and its hash", text, got, want)
		}
		if _, ok := FormerHash(text); ok != (BareKey(text) != want) {
			t.Errorf("FormerHash(%q) reports %v", text, ok)
		}
	}
}

func FuzzKeyOf(f *testing.F) {
	f.Add("Basic YXBpOnNlY3JldA==")
	f.Fuzz(func(t *testing.T, text string) {
		if key := KeyOf(text); len(key) > len(text) || key == "" && BareKey(text) != "" {
			t.Errorf("KeyOf(%q) = %q", text, key)
		}
	})
}
