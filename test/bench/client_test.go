package bench

import (
	"cmp"
	"context"
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
)

// BenchmarkClient: all callers share one Go client, and each checks one key at a time. Gubernator's client makes a call for each.
func BenchmarkClient(b *testing.B) {
	drossel := startDrossel(b, clients, drosselPolicies)
	client, err := api.Dial(api.ClientConfig{Endpoints: drossel.grpc, Deadline: patience, Fallback: api.FallbackError, Leases: true})
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	all := []contender{{name: "drossel", cpu: drossel.cpu, check: func(key string) error {
		d, err := client.Check(context.Background(), policy.Request{Policy: policyName, Key: key})
		if !d.Allowed || d.Degraded {
			return cmp.Or(err, errDenied)
		}
		return nil
	}}}
	if *others {
		all = append(all, unaryGubernator(startGubernator(b, clients)))
	}
	b.Run("uniform", func(b *testing.B) { contest{"the Go client, 10,000 keys", awayKeys, 1}.run(b, all) })
	b.Run("hot", func(b *testing.B) { contest{"the Go client, one hot key", 1, 1}.run(b, all) })
}
