package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestExpiry makes temporary changes in a cluster of three, and kills the key's owner before they end.
// Then it kills all nodes, and restarts them from their disks.
func TestExpiry(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	policies := file(t, "limits.yaml", storedPolicies+"  search: {key: [user], limits: [{rate: 100/s}]}\napi_keys: {}\n")
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir()}
	var all []*daemon
	begin := func(i int) {
		t.Helper()
		args := []string{"--name", fmt.Sprint("n", i), "--data-dir", dirs[i], "--policy", policies, "--deadline", "1s"}
		if len(all) > 0 {
			args = append(args, "--join", all[0].gossip)
		}
		all = append(all, start(t, args...))
	}
	for i := range 3 {
		begin(i)
	}
	agreed(t, all...)
	at := func(line string) result { return run(t, append(strings.Fields(line), "--addr", all[0].http)...) }
	client := newWeb(t)
	everywhere := func(key string, burst int64) {
		t.Helper()
		for _, d := range all {
			waitFor(t, fmt.Sprintf("%s at %s to have a burst of %d", key, d.name, burst), func() bool {
				var a answer
				status, err := client.post(t.Context(), "http://"+d.http+"/v1/check", look(key), &a)
				return err == nil && status == http.StatusOK && a.Limit == burst
			})
		}
	}

	at("override set api later --rate 1/h --burst 55 --for 30d").wants(t, 0, ", until ")
	at("override set api acme --tier gold").wants(t, 0)
	owner := client.check(t, all[0], look("acme")).Node
	key := strings.TrimSpace(at("api-key new --user ann --for 3s").stdout)
	at("breaker open search --for 3s").wants(t, 0, "(then closed)")
	at("override set api acme --rate 1/h --burst 77 --for 3s").wants(t, 0, "with a replica", ", until ")
	ended := time.After(3 * time.Second)
	for i, d := range all {
		if d.name == owner {
			d.kill(t)
			all = append(all[:i:i], all[i+1:]...)
			break
		}
	}
	<-ended
	wantEnded := func() {
		t.Helper()
		everywhere("acme", 1000)
		everywhere("later", 55)
		for _, d := range all {
			waitFor(t, "the API key to be rejected at "+d.name, func() bool {
				return strings.Contains(run(t, "check", "--attr", "api_key="+key, "--addr", d.http).stdout, "API key")
			})
			run(t, "check", "search", "ann", "--addr", d.http).wants(t, 0)
		}
		at("override get api acme").wants(t, 0, `{"tier":"gold"}`)
		at("override get api later").wants(t, 0, `"expires_at"`)
		at("api-key list").wants(t, 0, "(expired)")
	}
	wantEnded()

	for _, d := range all {
		d.kill(t)
	}
	all = nil
	first := int(owner[1] - '0') // its disk has all changes as they were before they ended
	for i := range 3 {
		begin((first + i) % 3)
	}
	wantEnded()
}
