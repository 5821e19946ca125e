package bench

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
)

// echoVariable, if set, makes this binary a server of HTTP that reads and writes as much JSON as a check, and decides nothing.
const echoVariable = "DROSSEL_BENCH_ECHO"

func serveEcho(addr string) error {
	type answer struct {
		Allowed      bool   `json:"allowed"`
		Limit        int64  `json:"limit"`
		Remaining    int64  `json:"remaining"`
		ResetAfter   string `json:"reset_after"`
		Never        bool   `json:"never"`
		LimitName    string `json:"limit_name"`
		Policy       string `json:"policy"`
		DecidedBy    string `json:"decided_by"`
		Degraded     bool   `json:"degraded"`
		Node         string `json:"node"`
		Window       string `json:"window"`
		Overage      bool   `json:"overage"`
		Unit         string `json:"unit"`
		ShadowDenied bool   `json:"shadow_denied"`
	}
	return http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in struct{ Policy, Key string }
		err := json.NewDecoder(r.Body).Decode(&in)
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(answer{err == nil, ample.Burst, ample.Burst - 1, "0.001s", false, in.Policy, in.Policy, "owner", false, "n1", "1000000000s", false, "requests", false})
	}))
}

func askJSON(tb testing.TB, c *cluster) contender {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	tb.Cleanup(client.CloseIdleConnections)
	var turn atomic.Int64
	check := func(key string) error {
		url := "http://" + c.http[turn.Add(1)%int64(len(c.http))] + "/v1/check"
		res, err := client.Post(url, "application/json", strings.NewReader(`{"policy":"`+policyName+`","key":"`+key+`"}`))
		if err != nil {
			return err
		}
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		if err == nil && !bytes.Contains(body, []byte(`"allowed":true`)) {
			err = errDenied
		}
		return err
	}
	waitFor(tb, c.name+" to answer", func() bool { return check("first") == nil })
	return contender{name: c.name, check: check, cpu: c.cpu}
}

// BenchmarkJSON: one check in a request of HTTP, at one node.
func BenchmarkJSON(b *testing.B) {
	self, err := os.Executable()
	if err != nil {
		b.Fatal(err)
	}
	echo := &cluster{name: "net-http", http: freeAddrs(b, 1)}
	echo.daemons = append(echo.daemons, start(b, self, []string{echoVariable + "=" + echo.http[0]}))
	ask := func(c *cluster) contender { return askJSON(b, c) }
	contest{"JSON, one node", awayKeys, 1}.run(b, append(builds(b, 1, ask), ask(echo)))
}
