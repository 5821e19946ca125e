package node_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/meter"
)

// printer is a custom sink.
type printer struct{}

func (printer) Send(_ context.Context, events []meter.Event) ([]meter.Refusal, error) {
	for _, e := range events {
		fmt.Println(e.Subject, e.Type, e.Data.Value)
	}
	return nil, nil
}

func ExampleConfig_meter() {
	ctx := context.Background()
	dir, _ := os.MkdirTemp("", "usage") // a real program uses a persistent directory
	defer os.RemoveAll(dir)
	m, err := meter.Open(meter.Config{Dir: dir, Sink: printer{}})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close(ctx)

	policies, _ := policy.Parse("limits", []byte(`{version: 1, policies: {api: {key: [user], limits: [{name: api, quota: 1k/month}], usage: true}}}`))
	limiter, err := node.New(node.Config{Policies: policies, Meter: m})
	if err != nil {
		log.Fatal(err)
	}
	defer limiter.Close()
	if err := limiter.Start(ctx); err != nil {
		log.Fatal(err)
	}
	limiter.Check(ctx, policy.Request{Policy: "api", Key: "ann", Cost: 3})
	// Output: ann api_requests 3
}
