package node

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// Nodes that name each other as seeds do not wait for JoinTimeout, and log what they wait for.
func TestMutualSeedsStartPromptly(t *testing.T) {
	machine.Sweep(t)
	var seeds []string
	for _, ip := range []string{"127.77.1.1", "127.77.1.2", "127.77.1.3"} { // nothing else takes their ports
		l, err := net.Listen("tcp", ip+":0")
		if err != nil {
			t.Fatal(err)
		}
		seeds = append(seeds, l.Addr().String())
		l.Close()
	}
	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, nil))
	var nodes []*Node
	var started sync.WaitGroup
	for _, addr := range seeds {
		n, err := New(Config{
			Gossip: addr, Peer: "127.0.0.1:0", Join: seeds, Policies: policies(t), JoinTimeout: time.Hour, Logger: logger,
		})
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, n)
		started.Go(func() {
			if err := n.Start(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	started.Wait()
	settled(t, nodes)
	for _, n := range nodes {
		n.Close()
	}
	if !strings.Contains(log.String(), "waiting for the cluster") || !strings.Contains(log.String(), "but no existing cluster") {
		t.Errorf("the log does not say what the nodes waited for:\n%s", &log)
	}
}
