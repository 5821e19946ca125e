package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestFleetRolloutCrashRollback takes the program of the embedded guide through a rollout, a release
// that has a wrong limit and crashes, and its rollback.
func TestFleetRolloutCrashRollback(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const limit = 3
	f := newFleet(t)
	first, second := f.build("first"), f.build("second")
	good := fleetPolicy(t, limit, time.Now().Add(-48*time.Hour))
	bad := fleetPolicy(t, 1, time.Now())
	early, during, late := fleetClients(1), fleetClients(2), fleetClients(3)

	pods := f.start(3, first, good)
	f.wantAdmitted("at the start", pods[0], early, limit)

	// Rollout: clients send requests to each new instance while an old one leaves.
	admitted := make(map[string]int)
	for i, old := range slices.Clone(pods) {
		pods[i] = f.start(1, second, good)[0]
		var traffic sync.WaitGroup
		traffic.Go(func() {
			for n := 0; n < 2*len(during) || !old.hasEnded(); n++ {
				if client := during[n%len(during)]; f.admits(pods[i], client) {
					admitted[client]++
				}
			}
		})
		if code, _ := old.terminate(t); code != 0 {
			t.Errorf("%s ended with code %d", old.name, code)
		}
		traffic.Wait()
	}
	for _, client := range during {
		if admitted[client] != limit {
			t.Errorf("during the rollout, %s was admitted %d times, want %d", client, admitted[client], limit)
		}
	}
	f.wantAdmitted("after the rollout", pods[0], early, 0)

	// Crash: both instances of the next release fail at once.
	canaries := f.start(2, first, bad)
	f.wantAdmitted("by the wrong limit", canaries[0], late, 1)
	for _, client := range late {
		if !f.admits(pods[0], client) {
			t.Errorf("an older instance applies the wrong limit to %s", client)
		}
	}
	canaries[0].logged(t, "WARN", "different limits", "policies=[web]")
	f.awaitReplicas(canaries, pods)
	for _, p := range canaries {
		p.kill(t)
	}

	// Rollback: the release is not restarted, and the former limit applies to the usage so far.
	f.awaitReplicas(pods, pods)
	f.wantAdmitted("after the rollback", pods[0], late, limit-2)
	f.wantAdmitted("after the crash", pods[1], slices.Concat(early, during), 0)
}

func fleetClients(group int) (addrs []string) {
	for i := range 60 {
		addrs = append(addrs, fmt.Sprintf("198.18.%d.%d", group, i))
	}
	return addrs
}

// admits sends one request on behalf of a client address.
func (f *fleet) admits(p *daemon, client string) bool {
	status, body := f.get(p, "/", http.Header{"X-Forwarded-For": {client}})
	if status != http.StatusOK && status != http.StatusTooManyRequests {
		f.t.Errorf("%s answers %d: %s", p.name, status, body)
	}
	return status == http.StatusOK
}

// wantAdmitted checks how many more requests each client may send.
func (f *fleet) wantAdmitted(when string, p *daemon, clients []string, want int) {
	f.t.Helper()
	for _, client := range clients {
		for i := range want + 1 {
			if got := f.admits(p, client); got != (i < want) {
				f.t.Fatalf("%s: request %d of %s: admitted = %v, want %d admitted", when, i+1, client, got, want)
			}
		}
	}
}
