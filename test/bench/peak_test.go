package bench

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

const (
	// peakLeadIn precedes each slice, because allowances lapse during the other interfaces' turns.
	peakLeadIn = time.Second
	peakSlice  = 500 * time.Millisecond
	// pipeline is how many checks a caller writes at once to a stream or a Redis listener.
	pipeline = 32
)

// A peakEntry is one interface of a system.
type peakEntry struct {
	label string
	contender
	per   int       // checks in a call
	rates []float64 // checks for a second of CPU time, in each round
}

// BenchmarkPeak saturates each interface, and compares the checks that its servers decide for a second of their CPU
// time with those of Redis and Gubernator. One operation is a round.
func BenchmarkPeak(b *testing.B) {
	for _, size := range []int{1, nodes} {
		b.Run(fmt.Sprint("nodes=", size), func(b *testing.B) {
			theirs := peakOfOthers(b, size) // first, because idle connections would not outlast a build
			ours := peakOfDrossel(b, size)
			all := append(ours, theirs...)
			keys := makeKeys(0, awayKeys)
			for b.Loop() {
				for _, e := range all {
					e.serve(b, clients, keys, peakLeadIn)
					s := e.serve(b, clients, keys, peakSlice)
					e.rates = append(e.rates, float64(s.checks*e.per)/s.cpu.Seconds())
				}
			}
			b.ReportMetric(0, "ns/op") // the length of a round is fixed
			for _, e := range all {
				b.ReportMetric(median(e.rates), e.name+"-checks/cpu-s")
			}
			for _, e := range ours {
				work := fmt.Sprintf("peak for a core, %s: %s", sizeName(size), e.label)
				for _, other := range theirs {
					if (e.per == 1) == (other.per == 1) {
						recordRates(b, work, other.label, e.rates, other.rates)
					}
				}
			}
		})
	}
}

func sizeName(size int) string { return map[int]string{1: "one node", nodes: "three nodes"}[size] }

// newPeakEntry uses the connections at once, because a daemon closes those that send nothing.
func newPeakEntry(b *testing.B, name, label string, per int, c contender) *peakEntry {
	c.name = name
	c.serve(b, clients, makeKeys(0, awayKeys), warmUp)
	return &peakEntry{label: label, contender: c, per: per}
}

func peakOfDrossel(b *testing.B, size int) []*peakEntry {
	program := build(b, "../..", "./cmd/drossel")
	c := startWithFlags(b, program, size, drosselPolicies, func(string) []string {
		return []string{"--deadline", stallTimeout.String(), "--auth-attribute", "user=X-User"}
	})
	c.connect(b, c.grpc, clients)
	return []*peakEntry{
		newPeakEntry(b, "embedded", "embedded", 1, askEmbedded(b, program, size)),
		newPeakEntry(b, "grpc", "gRPC", 1, unaryDrossel(c)),
		newPeakEntry(b, "grpc-batch", "gRPC, batches of 100", batch, batchesOfDrossel(c)),
		newPeakEntry(b, "stream", "lean lines, pipelines of 32", pipeline, askStream(b, c, pipeline, leanLine, leanAdmission)),
		newPeakEntry(b, "http", "`/v1/check`", 1, askJSON(b, c)),
		newPeakEntry(b, "auth", "`/v1/auth`", 1, askAuth(b, c)),
		newPeakEntry(b, "envoy", "Envoy's service", 1, askEnvoy(c)),
		newPeakEntry(b, "listener", "Redis listener", 1, askRedisListener(b, program, size, 1)),
		newPeakEntry(b, "listener-pipeline", "Redis listener, pipelines of 32", pipeline,
			askRedisListener(b, program, size, pipeline)),
	}
}

// peakOfOthers starts one Redis, and with -others as many Gubernators as Drossel has nodes.
func peakOfOthers(b *testing.B, size int) []*peakEntry {
	all := []*peakEntry{
		newPeakEntry(b, "redis", "Redis with Lua", 1, askRedisServer(b, 1)),
		newPeakEntry(b, "redis-pipeline", "Redis with Lua, pipelines of 32", pipeline, askRedisServer(b, pipeline)),
	}
	if !*others {
		return all
	}
	c := startGubernators(b, size, clients)
	return append(all,
		newPeakEntry(b, "gubernator", "Gubernator", 1, unaryGubernator(c)),
		newPeakEntry(b, "gubernator-batch", "Gubernator, batches of 100", batch, batchesOfGubernator(c)))
}

// askAuth sends the key in a header to /v1/auth of each daemon in turn.
func askAuth(b *testing.B, c *cluster) contender {
	var daemons []func(request string) error
	for _, addr := range c.http {
		daemons = append(daemons, dialAuth(b, addr, clients, "X-Ratelimit-Remaining: "))
	}
	var turn atomic.Int64
	return contender{cpu: c.cpu, check: func(key string) error {
		ask := daemons[turn.Add(1)%int64(len(daemons))]
		return ask("GET /v1/auth HTTP/1.1\r\nHost: a.example\r\nX-User: " + key + "\r\n\r\n")
	}}
}

// askEmbedded checks at a node in this process, whose cluster's other nodes are daemons. The CPU time includes the callers'.
func askEmbedded(b *testing.B, program string, size int) contender {
	set, err := policy.Parse("policies.yaml", []byte(drosselPolicies))
	if err != nil {
		b.Fatal(err)
	}
	cfg := node.Config{Name: "embedded", Policies: set, Deadline: stallTimeout}
	peers := new(cluster)
	if size > 1 {
		peers = startWithFlags(b, program, size-1, drosselPolicies, func(string) []string {
			return []string{"--cluster-name", "peak"}
		})
		cfg.Label, cfg.Gossip, cfg.Join = "peak", "127.0.0.1:0", peers.gossip
	}
	n := runNode(b, cfg)
	if size > 1 {
		peers.awaitMembers(b, size)
	}
	return contender{
		check: func(key string) error {
			d, err := n.Check(context.Background(), policy.Request{Policy: policyName, Key: key})
			if !d.Allowed || d.Degraded {
				return cmp.Or(err, errDenied)
			}
			return nil
		},
		cpu: func() (time.Duration, error) {
			here, err := cpu()
			there, peersErr := peers.cpu()
			return here + there, cmp.Or(err, peersErr)
		},
	}
}
