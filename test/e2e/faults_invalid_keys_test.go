package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestInvalidKeysAcrossAKill guesses keys at all daemons, from addresses that each of them owns, and kills
// one. The guessers stay locked out, and other clients are served.
func TestInvalidKeysAcrossAKill(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	nodes := cluster(t, 3, "--deadline", "5s", "--policy", file(t, "limits.yaml", fmt.Sprintf(`
version: 1
api_keys: {invalid: guesses, keys: [{hash: %v, user: ann}]}
policies:
  api: {key: [user], limits: [{rate: 1000/s}]}
  guesses: {key: [ip], limits: [{rate: 3/d}], on_unreachable: deny}
`, policy.HashKey("right"))))
	client := newWeb(t)
	try := func(d *daemon, key, ip string) answer {
		return client.check(t, d, object{"policy": "api", "attributes": object{"api_key": key, "ip": ip}})
	}
	var guessers []string
	for owners := map[string]bool{}; len(owners) < 3; {
		ip := fmt.Sprint("192.0.2.", len(guessers)+1)
		for _, d := range nodes {
			if a := try(d, "right", ip); !a.Allowed {
				t.Fatalf("%s denies a valid key from %s: %+v", d.name, ip, a)
			}
			if a := try(d, "wrong", ip); a.DecidedBy != "invalid_api_key" {
				t.Fatalf("%s answers an invalid key from %s with %+v", d.name, ip, a)
			}
		}
		guessers, owners[try(nodes[0], "right", ip).Node] = append(guessers, ip), true
	}
	waitEvery(t, 100*time.Millisecond, "the guesses to be old enough to be replicated", func() bool {
		wait, _ := time.ParseDuration(try(nodes[0], "right", guessers[len(guessers)-1]).RetryAfter)
		return wait < 8*time.Hour-time.Second
	})
	nodes[1].kill(t)
	for _, ip := range guessers {
		waitEvery(t, 100*time.Millisecond, "an owner for "+ip, func() bool {
			a := try(nodes[2], "right", ip)
			if a.Allowed {
				t.Fatalf("after the kill, a valid key from %s gets %+v", ip, a)
			}
			return !a.Degraded
		})
	}
	waitFor(t, "another client to be served", func() bool { return try(nodes[0], "right", "198.51.100.1").Allowed })
}
