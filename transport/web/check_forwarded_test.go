package web

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestAuthBehindProxies: the client's address is found, or the log says what to set.
func TestAuthBehindProxies(t *testing.T) {
	for _, c := range []struct {
		from, header, value, ip string
		warns                   bool
	}{
		{"X-Forwarded-For", "X-Forwarded-For", "203.0.113.5", "203.0.113.5", false},
		{"forwarded", "Forwarded", "for=6.6.6.6, for=203.0.113.5;proto=https", "203.0.113.5", false},
		{"X-Real-IP", "X-Real-IP", "203.0.113.5", "203.0.113.5", false},
		{"X-Forwarded-For", "X-Real-IP", "203.0.113.5", "", true},
		{"X-Forwarded-For", "Forwarded", "for=203.0.113.5", "", true},
		{"X-Forwarded-For", "X-Forwarded-For", "203.0.113.5, 100.64.0.1", "100.64.0.1", true},
		{"", "X-Forwarded-For", "203.0.113.5", "", false},
	} {
		var log bytes.Buffer
		lim, r := new(answers), httptest.NewRequest(http.MethodGet, "/v1/auth", nil)
		r.Header.Set(c.header, c.value)
		Handler(lim, Config{
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Auth:   &AuthConfig{TrustedProxies: 1, Attributes: map[string]string{"ip": c.from}},
		}).ServeHTTP(httptest.NewRecorder(), r)
		if ip := lim.asked.Attributes["ip"]; ip != c.ip || strings.Contains(log.String(), "--trusted-networks") != c.warns {
			t.Errorf("%+v: ip %q, log %q", c, ip, log.String())
		}
	}
}
