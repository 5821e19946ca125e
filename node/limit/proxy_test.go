package limit_test

import (
	"net/http"
	"testing"

	"github.com/drossel-dev/drossel/node/limit"
)

func TestClientIPHeader(t *testing.T) {
	h := open(t, limit.Config{Rate: "1/h", TrustedNetworks: []string{"192.0.2.0/24"}, ClientIPHeader: "X-Real-IP"}).Handler(hello)
	for i, c := range []struct {
		client string
		want   int
	}{{"198.51.100.1", 200}, {"198.51.100.2", 200}, {"198.51.100.1", 429}} {
		if got := get(h, 1, http.Header{"X-Real-Ip": {c.client}})[0]; got != c.want {
			t.Errorf("request %d: status %d, want %d", i, got, c.want)
		}
	}
}
