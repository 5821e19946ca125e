package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
)

// A paidCluster is the nodes at which requests arrive. It stores settings and meters usage.
type paidCluster struct{ urls, endpoints []string }

// startPaidCluster starts three daemons with the given policies.
func startPaidCluster(t *testing.T, policies string) (c paidCluster) {
	t.Helper()
	name := file(t, "limits.yaml", policies)
	var nodes []*daemon
	for i := range 3 {
		args := append(patient, "--name", fmt.Sprint("n", i), "--policy", name, "--data-dir", t.TempDir(), "--usage-interval", "1s")
		args = append(args, "--auth-attribute", "api_key=Authorization", "--auth-attribute", "visitor=X-Visitor")
		if i > 0 {
			args = append(args, "--join", nodes[0].gossip)
		}
		nodes = append(nodes, startSwift(t, args...))
		c.urls = append(c.urls, "http://"+nodes[i].http)
		c.endpoints = append(c.endpoints, nodes[i].grpc)
	}
	agreed(t, nodes...)
	return c
}

// call makes a call that must succeed, in all its items. out may be nil.
func (c paidCluster) call(t *testing.T, method, route string, in, out any) {
	t.Helper()
	status, body := sendJSON(t, method, c.urls[0]+"/v1/"+route, "", in)
	if status != http.StatusOK || bytes.Contains(body, []byte(`"error"`)) || json.Unmarshal(body, &out) != nil {
		t.Fatalf("%s %s: %d %s", method, route, status, body)
	}
}

// newKey returns a new API key of a tenant.
func (c paidCluster) newKey(t *testing.T, tenant string) string {
	t.Helper()
	var out struct{ Secret string }
	c.call(t, "POST", "api-keys/generate", object{"tenant": tenant, "name": "production"}, &out)
	return out.Secret
}

// awaitDenial waits until all nodes deny an API key for the given reason.
func (c paidCluster) awaitDenial(t *testing.T, key string, reason policy.DecidedBy) {
	t.Helper()
	look := object{"attributes": object{"api_key": "Bearer " + key}, "check_only": true} // nodes cache each spelling
	for _, node := range c.urls {
		waitFor(t, "the denial "+reason.String(), func() bool {
			_, body := sendJSON(t, "POST", node+"/v1/check", "", look)
			return bytes.Contains(body, []byte(`"decided_by":"`+reason.String()))
		})
	}
}

// used returns the usage of a key in the first limit of a policy.
func (c paidCluster) used(t *testing.T, name, key string) int {
	t.Helper()
	var out struct{ Limits []struct{ Used int } }
	c.call(t, "GET", "usage?"+url.Values{"policy": {name}, "key": {key}}.Encode(), nil, &out)
	return out.Limits[0].Used
}

// awaitBill waits until a policy has billed exactly these requests, by subject.
func (c paidCluster) awaitBill(t *testing.T, name string, want map[string]int) {
	t.Helper()
	var got map[string]int
	defer func() {
		if !maps.Equal(got, want) {
			t.Logf("the bill of %s is\n%v, want\n%v", name, got, want)
		}
	}()
	yesterday := time.Now().UTC().AddDate(0, 0, -1).Format(time.DateOnly)
	waitEvery(t, 200*time.Millisecond, "the bill", func() bool {
		var history overview.UsageHistory
		c.call(t, "GET", "usage/history?by=subject&from="+yesterday+"&policy="+name, nil, &history)
		got = make(map[string]int)
		for _, row := range history.Rows {
			if n, _ := strconv.Atoi(row.Usage["requests"]); n != 0 {
				got[row.Subject] = n
			}
		}
		return maps.Equal(got, want)
	})
}
