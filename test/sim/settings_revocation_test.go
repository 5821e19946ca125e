package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestOutageRevivesNoAccess ends the access of a customer whom n1 has cached, and then cuts n1 off. The
// customer stays out however n1 has learned of the change, and another one is still served.
func TestOutageRevivesNoAccess(t *testing.T) {
	machine.Sweep(t)
	changes := map[string]func(t *testing.T, n *node.Node, customer string) error{
		"revoked": func(t *testing.T, n *node.Node, customer string) error {
			return n.SetAPIKeys(t.Context(), []policy.APIKey{{Hash: policy.HashKey(customer)}})[0].Err
		},
		"suspended": func(t *testing.T, n *node.Node, customer string) error {
			return n.Customers().Change(t.Context(), policy.CustomerChange{ID: customer, Suspended: new(true)})[0].Err
		},
	}
	for name, change := range changes {
		for _, via := range []string{"poll", "write", "lookup"} {
			if via == "lookup" && name == "suspended" { // a record has only one spelling
				continue
			}
			for i := range 4 { // different owners
				customer := fmt.Sprint("c", i)
				t.Run(name+"/"+via+"/"+customer, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						c := newSettingsCluster(t)
						c.start(nodeNames(3)...)
						c.settle()
						cacheCustomers(c, customer, "other")
						writer := c.running["n2"]
						if via == "write" {
							writer = c.running["n1"]
						}
						if err := change(t, writer.Node, customer); err != nil {
							t.Fatal(err)
						}
						switch via {
						case "poll":
							time.Sleep(time.Second)
						case "lookup":
							admitsKey(c, "Bearer "+customer)
						}
						c.isolate("n1")
						for range 3 {
							if admitsKey(c, customer) {
								t.Error("the customer is admitted")
							}
							if !admitsKey(c, "other") {
								t.Error("an unchanged customer is denied")
							}
							time.Sleep(2 * time.Second)
						}
					})
				})
			}
		}
	}
}

// cacheCustomers gives customers their names as API keys, and uses each once at n1.
func cacheCustomers(c *settingsCluster, names ...string) {
	var keys []policy.APIKey
	for _, name := range names {
		keys = append(keys, policy.APIKey{Hash: policy.HashKey(name), Tenant: name})
	}
	for i, r := range c.running["n1"].SetAPIKeys(c.t.Context(), keys) {
		if !admitsKey(c, names[i]) {
			c.t.Fatalf("%s is denied: %v", names[i], r.Err)
		}
	}
	time.Sleep(time.Second)
}

func admitsKey(c *settingsCluster, key string) bool {
	req := policy.Request{Policy: "api", Attributes: map[string]string{"api_key": key}}
	d, err := c.running["n1"].Check(c.t.Context(), req)
	if err != nil {
		c.t.Fatal(err)
	}
	return d.Allowed
}
