package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestTablesAtGuests runs the tables of integrations and routes with all requests arriving at guests.
func TestTablesAtGuests(t *testing.T) {
	machine.Exhaustive(t)
	t.Parallel()
	program := buildWithTwoSeats(t)
	start := func(t *testing.T, policies string) paidCluster { return startGuests(t, program, policies) }
	t.Run("integrations", func(t *testing.T) { frameworks{}.runIntegrationTable(t, start) })
	t.Run("routes", func(t *testing.T) {
		c := start(t, routePolicies)
		frameworks{}.runRouteTableAt(t, &daemon{grpc: c.endpoints[0], http: strings.TrimPrefix(c.urls[0], "http://")})
	})
}

// buildWithTwoSeats builds a daemon that differs only in its number of owners, for which there is no flag.
func buildWithTwoSeats(t *testing.T) string {
	const seats = "cfg.MaxOwners = 63"
	original := filepath.Join(repo(t), "cmd/internal/server/policysource.go")
	source, err := os.ReadFile(original)
	if err != nil || !strings.Contains(string(source), seats) {
		t.Fatalf("%s should have %q: %v", original, seats, err)
	}
	changed := file(t, "changed.go", strings.Replace(string(source), seats, "cfg.MaxOwners = 2", 1))
	overlay, _ := json.Marshal(object{"Replace": object{original: changed}})
	program := filepath.Join(t.TempDir(), "drossel")
	machine.TrackSource()
	build := exec.Command("go", "build", "-overlay", file(t, "overlay.json", string(overlay)), "-o", program, "./cmd/drossel")
	build.Dir = repo(t)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return program
}

// startGuests is like startPaidCluster with four daemons without data directories. It returns the two guests.
func startGuests(t *testing.T, program, policies string) (guests paidCluster) {
	t.Helper()
	args := slices.Concat(patient, []string{
		"--policy", file(t, "limits.yaml", policies), "--usage-interval", "1s",
		"--auth-attribute", "api_key=Authorization", "--auth-attribute", "visitor=X-Visitor",
	})
	nodes := make(map[string]*daemon)
	for i := range 4 {
		name := fmt.Sprint("n", i)
		nodes[name] = command{program: program}.start(t, append(args, "--name", name, "--usage-dir", t.TempDir())...)
		args = append(args, "--join", nodes[name].gossip)
	}
	waitFor(t, "two guests", func() bool {
		var members []overview.MemberStatus
		_, body := sendJSON(t, "GET", "http://"+nodes["n0"].http+"/v1/members", "", nil)
		if err := json.Unmarshal(body, &members); err != nil {
			t.Fatalf("%v: %s", err, body)
		}
		guests = paidCluster{}
		for _, m := range members {
			if m.Status != nil && m.Status.State == "guest" {
				guests.urls = append(guests.urls, "http://"+nodes[m.ID].http)
				guests.endpoints = append(guests.endpoints, nodes[m.ID].grpc)
			}
		}
		return len(guests.urls) == 2
	})
	return guests
}
