package llmproxy

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestUpstreamTimeouts(t *testing.T) {
	for flag, timeouts := range map[string]Timeouts{
		"--llm-response-timeout": {Response: 20 * time.Millisecond}, "--llm-idle-timeout": {Idle: 20 * time.Millisecond},
	} {
		r := newRig(t, "policies: {chat: {key: [], limits: {in_flight: 1}}}", func(c *Config) { c.Timeouts = timeouts })
		want := http.StatusGatewayTimeout
		if timeouts.Idle > 0 {
			want = http.StatusOK
		}
		r.setAnswer(func(w http.ResponseWriter, req *http.Request) {
			if timeouts.Idle > 0 {
				io.WriteString(w, `data: {"choices":[{"text":"a"}]}`+"\n\n")
				w.(http.Flusher).Flush()
			}
			<-req.Context().Done()
		})
		for range 2 { // the second call needs the slot of the first
			if res := r.send("POST "+chatPath, asAnn); res.StatusCode != want || !strings.Contains(r.logged(), flag) {
				t.Errorf("%s: got\n%s\n%s", flag, res.wire, r.logged())
			}
			r.must(r.targets["ai"].gateway.Wait(t.Context()))
		}
	}
}
