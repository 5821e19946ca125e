package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/test/machine"
)

const missingPolicies = `version: 1
api_keys: {required: true}
policies:
  prepaid: {key: [tenant], limits: [{credits: 0}]}
`

// A seller sells credits and API keys to a few tenants.
type seller struct {
	*slowCluster
	tenants        []string
	oldKey, newKey string // created by all nodes, and by n3 alone
}

// TestMissingSettings stops three nodes one by one, and restarts all but the last, which alone has the latest
// settings. The cluster serves no setting until that node is back or is given up.
func TestMissingSettings(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	t.Run("returns", func(t *testing.T) {
		t.Parallel()
		s := newSellerWithoutN3(t)
		s.start(2)
		s.awaitHealth()
		for _, tenant := range s.tenants {
			s.wantBalance(tenant, 120)
			s.topUp(0, tenant, "second", 20) // a repetition
			s.topUp(1, tenant, "third", 3)
			s.wantBalance(tenant, 123)
		}
		s.wantAdmitted(s.oldKey)
		s.wantAdmitted(s.newKey)
	})
	t.Run("removed", func(t *testing.T) {
		t.Parallel()
		s := newSellerWithoutN3(t)
		s.run(0, "members rm n3").wants(t, 0, "n3")
		s.awaitHealth()
		for _, tenant := range s.tenants {
			s.wantBalance(tenant, 100)
			s.topUp(0, tenant, "second", 20) // only n3 had it
			s.wantBalance(tenant, 120)
		}
		s.wantAdmitted(s.oldKey)
		s.wantAdmitted(newAPIKey(t, s.nodes[1], "--tenant", s.tenants[0]))
	})
}

// newSellerWithoutN3 returns a cluster that waits for the disk of n3, and checks how it behaves meanwhile.
func newSellerWithoutN3(t *testing.T) *seller {
	s := &seller{slowCluster: newSlowCluster(t, missingPolicies, "--deadline", "2s"), tenants: names("tenant", 6)}
	stop := func(i int) {
		if code, _ := s.nodes[i].terminate(t); code != 0 {
			t.Fatalf("%s ended with code %d", s.nodes[i].name, code)
		}
	}
	s.start(0, 1, 2)
	s.awaitHealth()
	s.oldKey = newAPIKey(t, s.nodes[0], "--tenant", s.tenants[0])
	for _, tenant := range s.tenants {
		s.topUp(0, tenant, "first", 100)
	}
	stop(0)
	stop(1)
	for _, tenant := range s.tenants {
		s.topUp(2, tenant, "second", 20)
	}
	s.newKey = newAPIKey(t, s.nodes[2], "--tenant", s.tenants[1])
	stop(2)

	s.launch(0, 1)
	s.wantUnavailable()
	const remedy = "drossel members rm n3"
	for i := range 2 {
		s.poll("the metric to name n3", func() bool {
			return s.metric(i, `drossel_settings_missing_partitions{member="n3"}`) > 0
		})
	}
	s.await(0, "status", remedy)
	s.run(0, "status").wants(t, 1, "unhealthy", "is missing settings", "start n3", remedy)
	s.run(1, "doctor").wants(t, 1, "is missing settings", "start n3", remedy, "only if it is lost")
	return s
}

// send returns the status and body of a response, or 0 and an error. A nil body makes it a GET request.
func (s *seller) send(i int, path string, body object) (int, string) {
	method, text := http.MethodGet, []byte(nil)
	if body != nil {
		method = http.MethodPost
		text, _ = json.Marshal(body) // it has only strings and numbers
	}
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+s.nodes[i].http+path, bytes.NewReader(text))
	if err != nil {
		return 0, err.Error()
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := s.web.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	if text, err = io.ReadAll(res.Body); err != nil {
		return 0, err.Error()
	}
	return res.StatusCode, string(text)
}

// succeed repeats a request while it is answered with 503, as clients should, and returns the body.
func (s *seller) succeed(i int, path string, body object) (response string) {
	s.t.Helper()
	var status int
	waitFor(s.t, path+" to be available", func() bool {
		status, response = s.send(i, path, body)
		return status != http.StatusServiceUnavailable
	})
	if status != http.StatusOK {
		s.t.Fatalf("%s: %d %s", path, status, response)
	}
	return response
}

func topUpOf(tenant, id string, amount int) object {
	return object{"policy": "prepaid", "key": tenant, "id": id, "amount": amount}
}

func checkWithKey(key string) object {
	return object{"attributes": object{"api_key": key}, "http": object{}}
}

func (s *seller) topUp(i int, tenant, id string, amount int) {
	s.t.Helper()
	s.succeed(i, "/v1/credits", topUpOf(tenant, id, amount))
}

func (s *seller) wantBalance(tenant string, want int) {
	s.t.Helper()
	var u overview.KeyUsage
	response := s.succeed(1, "/v1/usage?policy=prepaid&key="+tenant, nil)
	if json.Unmarshal([]byte(response), &u) != nil || len(u.Limits) != 1 || u.Limits[0].Limit.String() != fmt.Sprint(want) {
		s.t.Errorf("%s has %s, want %d credits", tenant, response, want)
	}
}

func (s *seller) wantAdmitted(key string) {
	s.t.Helper()
	if response := s.succeed(0, "/v1/check", checkWithKey(key)); !strings.Contains(response, `"allowed":true`) {
		s.t.Errorf("a check with an API key: %s", response)
	}
}

// wantUnavailable checks that n1 and n2 neither change nor serve any setting. The requests run concurrently,
// because each waits for its deadline.
func (s *seller) wantUnavailable() {
	var requests sync.WaitGroup
	defer requests.Wait()
	for i := range 2 {
		want := func(path string, body object, wantStatus int, part string) {
			requests.Go(func() {
				status, response := s.send(i, path, body)
				if status != wantStatus || !strings.Contains(response, part) {
					s.t.Errorf("%s answers %s %v with %d %s, want %d and %s",
						s.nodes[i].name, path, body, status, response, wantStatus, part)
				}
			})
		}
		for _, tenant := range s.tenants {
			want("/v1/credits", topUpOf(tenant, "refused", 5000), http.StatusServiceUnavailable, "unavailable")
			want("/v1/usage?policy=prepaid&key="+tenant, nil, http.StatusServiceUnavailable, "unavailable")
		}
		for _, key := range []string{s.oldKey, s.newKey} { // a denial has the status for the middleware to send
			want("/v1/check", checkWithKey(key), http.StatusOK, `"status":503`)
		}
	}
}

func (s *seller) awaitHealth() {
	s.t.Helper()
	s.await(0, "status --json", `"healthy":true`)
	for i := range 2 {
		s.awaitMetric(i, "drossel_settings_missing_partitions", 0)
	}
}
