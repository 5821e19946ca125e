package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

const oncePerPage = `{version: 1, policies: {web: {when: {route: "/pages/*"}, key: [route], limits: {requests: 1/d}}}}`

// TestHAProxyLimitsLargeRequests checks that headers which fit HAProxy's buffer are treated like any others,
// and that no size evades a limit.
func TestHAProxyLimitsLargeRequests(t *testing.T) {
	machine.Heavy(t)
	machine.Program(t, "haproxy")
	t.Parallel()
	service := newBackend(t)
	d := start(t, "--policy", file(t, "limits.yaml", oncePerPage))
	token := func(size int) string { return "Authorization: Negotiate " + strings.Repeat("a", size) + "\r\n" }
	for name, tt := range map[string]struct {
		bufsize int
		header  string
	}{
		"default-buffer": {16384, token(14500)},
		"large-buffer":   {65536, token(48000)},
		"many-lines":     {16384, strings.Repeat("X-Other: a\r\n", 88)},
	} {
		t.Run(name, func(t *testing.T) {
			relay := newRelay(t, d.http)
			at := gateways["haproxy"].run(t, "haproxy", relay.addr, service.addr,
				"global\n", fmt.Sprintf("global\n    tune.bufsize %d\n", tt.bufsize),
				"default-server check", "default-server", // a busy machine must not fail a health check
				"300ms", "50s", "50ms", "50s", "timeout = 1000 --", "timeout = 55000 --")
			status := func(header string) int { return rawStatus(t, "127.0.0.1", at, "/pages/"+name, header) }
			for _, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
				if got := status(tt.header); got != want {
					t.Fatalf("status %d, want %d", got, want)
				}
			}
			for size := tt.bufsize - 1600; size < tt.bufsize-1000; size += 10 { // HAProxy reserves 1,024 bytes
				if got := status(token(size)); got/100 != 4 {
					t.Errorf("a token of %d bytes: status %d, want 4xx", size, got)
				}
			}
			relay.cut()
			waitFor(t, "HAProxy to fail open", func() bool { return status(tt.header) == http.StatusOK })
		})
	}
}

// TestTraefikForwardsTheHost checks that the service gets the host that the policies have seen.
func TestTraefikForwardsTheHost(t *testing.T) {
	machine.Heavy(t)
	machine.Program(t, "traefik")
	t.Parallel()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, strings.Join(r.Header.Values("X-Forwarded-Host"), ", "))
	}))
	t.Cleanup(service.Close)
	d := start(t, "--policy", file(t, "limits.yaml", oncePerPage))
	at := runGatewayBehind(t, "traefik", "", true, d, service.Listener.Addr().String())
	const host = "shop.example.com:8443"
	for _, source := range []string{"127.0.0.1", machine.Loopback(t, balancerAddress)} {
		for _, tt := range []struct {
			header http.Header
			want   string
		}{
			{http.Header{"Host": {host}}, host},
			{http.Header{"Host": {host}, "X-Forwarded-Host": {"forged"}}, host},
			{http.Header{"Host": {strings.Repeat("a", 5000)}, "X-Forwarded-Host": {"forged"}}, ""},
		} {
			res, got := request(t, source, "GET", at+"/", "", tt.header)
			if res.StatusCode != http.StatusOK || got != tt.want {
				t.Errorf("from %s with %.40q: status %d and host %.40q, want %q", source, tt.header, res.StatusCode, got, tt.want)
			}
		}
	}
}
