// Package node embeds a distributed rate limiter in a Go program. Each process runs one [Node]. The
// nodes find each other by gossip, and together admit no more than one central bucket would.
//
//	policies, err := policy.Parse("limits.yaml", []byte(`
//	version: 1
//	policies:
//	  api: {key: [user], limits: [{rate: 100/min}]}
//	`))
//	// ...
//	n, err := node.New(node.Config{Policies: policies})
//	// ...
//	err = n.Start(ctx)
//	// ...
//	defer n.Close()
//
//	d, err := n.Check(ctx, policy.Request{Policy: "api", Key: "ann"})
//	if err == nil && !d.Allowed {
//		fmt.Println("try again in", d.RetryAfter)
//	}
//
// This node is alone. To form a cluster, set Gossip, Join and Secret in [Config], and call [Node.Leave]
// before [Node.Close]. If a cost is known only afterwards, use [Node.Reserve] and [Node.Settle].
//
// The package does not serve HTTP or gRPC: see transport/middleware and transport/interceptor, or package
// node/limit, which sets up a node and the middleware in one call. For a single process, package
// node/single makes the same decisions with fewer dependencies.
package node
