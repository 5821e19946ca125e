package node_test

import (
	"context"
	"fmt"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// A gateway authenticates each client before it checks any limit.
func ExampleNode_Authenticate() {
	ctx := context.Background()
	n, err := node.New(node.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer n.Close()
	if err := n.Start(ctx); err != nil {
		fmt.Println(err)
		return
	}
	stored := n.SetAPIKeys(ctx, []policy.APIKey{{Hash: policy.HashKey("secret"), User: "ann"}})
	if err := stored[0].Err; err != nil {
		fmt.Println(err)
		return
	}
	for _, key := range []string{"secret", "guess"} {
		owner, verdict, d := n.Authenticate(ctx, key, map[string]string{"ip": "192.0.2.1"})
		if d.Allowed {
			fmt.Println("serve", owner.User)
		} else {
			fmt.Println("refuse:", verdict)
		}
	}
	// Output:
	// serve ann
	// refuse: unknown
}
