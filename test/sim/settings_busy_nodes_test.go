package sim

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// TestBusyNodesChangeSettings changes and reads each kind of setting at saturated nodes with disks.
func TestBusyNodesChangeSettings(t *testing.T) {
	const lag, roundTrips = 1500 * ms, 7
	synctest.Test(t, func(t *testing.T) {
		f := newBusyFleet(t, 3, ms/10, func(cfg *node.Config) {
			cfg.Groups = new(groupDisk)
			cfg.Store = new(disk)
		})
		ctx := t.Context()
		n := f.get("n1")
		f.setLag(lag)
		time.Sleep(10 * time.Second)

		operations := map[string]func(key string) error{
			"top-up": func(key string) error {
				_, err := n.AddCredits(ctx, policy.TopUp{Policy: "credits", Key: key, Amount: "5", ID: key})
				return err
			},
			"override": func(key string) error {
				return n.SetLimits(ctx, []policy.KeyLimits{{Policy: "login", Key: key, Text: "{limits: [{rate: 9/h}]}"}})[0].Err
			},
			"API key": func(key string) error {
				return n.SetAPIKeys(ctx, []policy.APIKey{{Hash: policy.HashKey("new" + key), User: key}})[0].Err
			},
			"dry run of an API key": func(key string) error {
				return n.PlanAPIKeys(ctx, []policy.APIKey{{Hash: policy.HashKey("key" + key), User: key}})[0].Err
			},
			"list of overrides": func(string) error {
				_, err := n.ListLimits(ctx, policy.KeyQuery{Policy: "login"})
				return err
			},
		}
		var all sync.WaitGroup
		for what, do := range operations {
			for i := range 6 {
				all.Go(func() {
					began := time.Now()
					err := do(fmt.Sprint(i))
					if took := time.Since(began); err != nil || took > roundTrips*2*lag {
						t.Errorf("%s %d took %v: %v", what, i, took, err)
					}
				})
			}
		}
		all.Wait()
	})
}
