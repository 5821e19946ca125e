package e2e

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
)

// holderVariable has the test program be a client with leases, of the endpoints that it names.
const holderVariable = "E2E_LEASE_HOLDER"

func leasingClient(endpoints ...string) api.ClientConfig {
	return api.ClientConfig{Endpoints: endpoints, Leases: true, Deadline: patience, Fallback: api.FallbackError}
}

// takeUntil checks a key every millisecond until it is denied, or until the client has decided a check itself.
func takeUntil(c *api.Client, key string, leased bool) (admitted int, err error) {
	for before := c.Stats().ByLease; !leased || c.Stats().ByLease == before; admitted++ {
		if d, err := c.Check(context.Background(), policy.Request{Policy: "api", Key: key}); !d.Allowed {
			return admitted, err
		}
		if leased {
			<-time.After(time.Millisecond)
		}
	}
	return admitted, nil
}

// holdLeases takes from each key that it reads until it has a lease, and prints how much that was.
func holdLeases(endpoints string) error {
	c, err := api.Dial(leasingClient(strings.Fields(endpoints)...))
	if err != nil {
		return err
	}
	defer c.Close()
	for keys := bufio.NewScanner(os.Stdin); keys.Scan(); {
		admitted, err := takeUntil(c, keys.Text(), true)
		if err != nil {
			return err
		}
		fmt.Println(admitted)
	}
	return nil
}

func dialLeasing(t *testing.T, endpoints ...string) *api.Client {
	t.Helper()
	c, err := api.Dial(leasingClient(endpoints...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// allowanceBudget returns the most tokens of a key that other nodes may have admitted and not yet reported.
func allowanceBudget(burst, nodes int) int { return min(burst/16, 16*(nodes-1)) }
