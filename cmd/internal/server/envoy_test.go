package server

import (
	"strings"
	"testing"
)

// TestEnvoyOldFlags checks that invalid flags for the old rate limit service are reported before
// anything is opened.
func TestEnvoyOldFlags(t *testing.T) {
	for _, tt := range []struct {
		f       envoyOldFlags
		noEnvoy bool
		want    string // part of the error, or "" for none
	}{
		{f: envoyOldFlags{}},
		{f: envoyOldFlags{answers: "drossel"}}, // the old service was removed, but this flag was left
		{f: envoyOldFlags{addr: "ratelimit:8081", answers: "old"}},
		{f: envoyOldFlags{addr: " https://ratelimit:8081/ ", ca: "ca.pem"}},
		{f: envoyOldFlags{addr: "ratelimit:8081", ca: "ca.pem"}},
		{f: envoyOldFlags{addr: "[::1]:8081"}},
		{f: envoyOldFlags{answers: "old"}, want: "--envoy-old is missing"},
		{f: envoyOldFlags{ca: "ca.pem"}, want: "--envoy-old is missing"},
		{f: envoyOldFlags{addr: "ratelimit:8081", answers: "new"}, want: "want old or drossel"},
		{f: envoyOldFlags{addr: "ratelimit"}, want: "want HOST:PORT"},
		{f: envoyOldFlags{addr: ":8081"}, want: "want HOST:PORT"},
		{f: envoyOldFlags{addr: "redis://ratelimit:8081"}, want: "want HOST:PORT"},
		{f: envoyOldFlags{addr: "http://ratelimit:8081", ca: "ca.pem"}, want: "write --envoy-old as https://"},
		{f: envoyOldFlags{addr: "https://ratelimit:8081", key: "key.pem"}, want: "needs --envoy-old-cert"},
		{f: envoyOldFlags{addr: "ratelimit:8081"}, noEnvoy: true, want: "envoy in --apis"},
	} {
		err := tt.f.validate(!tt.noEnvoy)
		if tt.want == "" && err != nil || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%+v: %v, want %q", tt.f, err, tt.want)
		}
	}
}
