package meter_test

// This package's tests must not import node: go test would compile every package in between again.

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/drossel-dev/drossel/node/meter"
)

// Pass the meter to a node, which counts usage in it. The example of node.Config shows that, with a
// custom sink.
func ExampleOpen() {
	dir, _ := os.MkdirTemp("", "usage") // a real program uses a persistent directory
	defer os.RemoveAll(dir)
	m, err := meter.Open(meter.Config{Dir: dir, Sink: meter.Writer{To: os.Stdout}})
	if err != nil {
		log.Fatal(err)
	}
	if err := m.Close(context.Background()); err == nil {
		fmt.Println("all usage is delivered")
	}
	// Output: all usage is delivered
}
