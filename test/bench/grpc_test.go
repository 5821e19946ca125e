package bench

import (
	"context"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"
)

// clients is how many callers there are, each with a connection of its own.
const clients = 64

// contest is some work, with so many keys, and so many checks in a call.
type contest struct {
	work      string
	keys, per int
}

// run has systems take turns with the same callers, and compares the first with each other one. One operation is a round, a slice of each, in another
// order each time. Callers with a pace are compared by their p99.
func (c contest) run(b *testing.B, systems []contender) {
	keys, paced, length := makeKeys(0, c.keys), systems[0].every > 0, slice
	if paced || c.per > 1 { // a p99 needs many calls, and a slice must be longer than a call
		length = time.Second
	}
	sums, rounds := make([]served, len(systems)), make([][]float64, len(systems))
	for _, s := range systems {
		s.serve(b, clients, keys, 4*warmUp)
	}
	for round := 0; b.Loop(); round++ {
		for turn := range systems {
			i := (turn + round) % len(systems)
			s := systems[i].serve(b, clients, keys, length)
			sums[i].add(s)
			if rounds[i] = append(rounds[i], s.perSecond()*float64(c.per)); paced {
				rounds[i][round] = float64(quantile(s.latencies, 0.99)) / 1e6
			}
		}
	}
	b.ReportMetric(0, "ns/op") // a round takes as many slices as there are systems, by design
	for i, s := range systems {
		sums[i].checks *= c.per
		sums[i].report(b, s.name+"-")
		switch name := systems[0].name + "/" + s.name; {
		case i == 0:
		case paced:
			b.ReportMetric(record(b, c.work, s.name, " ms", rounds[0], rounds[i]), name)
		default:
			b.ReportMetric(recordRates(b, c.work, s.name, rounds[0], rounds[i]), name)
		}
	}
}

var before = flag.String("before", "", "other builds of the program drossel, with commas between them, which take turns with this one")

// allBuilds returns this build of the daemon, and those that -before names.
func allBuilds(b *testing.B) []string {
	others := strings.FieldsFunc(*before, func(r rune) bool { return r == ',' })
	return append([]string{build(b, "../..", "./cmd/drossel")}, others...)
}

// builds starts clusters of this build, and of those that -before names.
func builds(b *testing.B, size int, ask func(*cluster) contender) (all []contender) {
	for _, program := range allBuilds(b) {
		all = append(all, ask(startBuild(b, program, size, clients, drosselPolicies)))
	}
	return all
}

// caller returns a contender that calls with the connection of each caller in turn.
func (c *cluster) contender(call func(ctx context.Context, caller int, key string) error) contender {
	free := make(chan int, len(c.conns))
	for i := range c.conns {
		free <- i
	}
	return contender{
		check: func(key string) error {
			i := <-free
			defer func() { free <- i }()
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			return call(ctx, i, key)
		},
		cpu: c.cpu, name: c.name,
	}
}

const drosselPolicies = `
version: 1
policies:
  bench: {when: {domain: absent}, key: [user], limits: [{rate: 1000/s, burst: 1_000_000_000_000}]}
  rls: {when: {domain: bench, descriptor: user}, key: [user], limits: [{rate: 4_000M/h, algorithm: fixed_window}]}
`

const ratelimitConfig = `
domain: bench
descriptors:
  - key: user
    rate_limit: {unit: hour, requests_per_unit: 4000000000}
`

func unaryDrossel(c *cluster) contender {
	return c.contender(func(ctx context.Context, i int, key string) error {
		out, err := invoke(ctx, c.conns[i], "/drossel.v1.RateLimiter/Check", drosselCheck(key))
		if err == nil {
			err = drosselAllows(out)
		}
		return err
	})
}

func unaryGubernator(c *cluster) contender {
	return c.contender(func(ctx context.Context, i int, key string) error {
		out, err := invoke(ctx, c.conns[i], "/pb.gubernator.V1/GetRateLimits", gubernatorBatch([]string{key}))
		if err == nil {
			err = gubernatorAllowsAll(out, 1)
		}
		return err
	})
}

func unaryPing(c *cluster) contender {
	return c.contender(func(ctx context.Context, i int, _ string) error {
		_, err := invoke(ctx, c.conns[i], "/grpc.health.v1.Health/Check", nil)
		return err
	})
}

func askEnvoy(c *cluster) contender {
	return c.contender(func(ctx context.Context, i int, key string) error {
		out, err := invoke(ctx, c.conns[i], "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit", envoyRequest(key))
		if err == nil {
			err = envoyAllows(out)
		}
		return err
	})
}

// BenchmarkUnary: one check a call, beside a call of gRPC that does nothing.
func BenchmarkUnary(b *testing.B) {
	all := append(builds(b, nodes, unaryDrossel), unaryPing(startPing(b, clients)))
	if *others {
		all = append(all, unaryGubernator(startGubernator(b, clients)))
	}
	contest{"one check in a gRPC call", awayKeys, 1}.run(b, all)
}

// batch is how many checks a call of BenchmarkBatch has.
const batch = 100

// askBatches sends batches that are encoded beforehand, so that the callers take little of the cores.
func askBatches(c *cluster, method string, encode func([]string) []byte, allows func([]byte, int) error) contender {
	keys, messages := makeKeys(0, awayKeys), make(map[string][]byte)
	for some := range slices.Chunk(keys, batch) {
		message := encode(some)
		for _, key := range some {
			messages[key] = message
		}
	}
	return c.contender(func(ctx context.Context, i int, key string) error {
		out, err := invoke(ctx, c.conns[i], method, messages[key])
		if err == nil {
			err = allows(out, batch)
		}
		return err
	})
}

func batchesOfDrossel(c *cluster) contender {
	return askBatches(c, "/drossel.v1.RateLimiter/CheckBatch", drosselBatch, drosselAllowsAll)
}

func batchesOfGubernator(c *cluster) contender {
	return askBatches(c, "/pb.gubernator.V1/GetRateLimits", gubernatorBatch, gubernatorAllowsAll)
}

// BenchmarkBatch: a hundred checks a call.
func BenchmarkBatch(b *testing.B) {
	all := builds(b, nodes, batchesOfDrossel)
	if *others {
		all = append(all, batchesOfGubernator(startGubernator(b, clients)))
	}
	contest{"100 checks in a gRPC call", awayKeys, batch}.run(b, all)
}

func envoyServices(b *testing.B) []contender {
	all := builds(b, nodes, askEnvoy)
	if *others {
		all = append(all, askEnvoy(startRatelimit(b, clients, ratelimitConfig)))
	}
	return all
}

// BenchmarkEnvoy: what Envoy asks, of one descriptor. envoyproxy/ratelimit is one process and its Redis.
func BenchmarkEnvoy(b *testing.B) { contest{"Envoy's call", awayKeys, 1}.run(b, envoyServices(b)) }

// BenchmarkEnvoyLightLoad is BenchmarkEnvoy at a rate that does not saturate the cores.
func BenchmarkEnvoyLightLoad(b *testing.B) {
	all := envoyServices(b)
	for i := range all {
		all[i].every = clients * time.Millisecond
	}
	contest{"Envoy's call, p99 at 1,000 a second", awayKeys, 1}.run(b, all)
}
