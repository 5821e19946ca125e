package bench

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// The second policy refills too slowly for standing allowances.
const scalePolicies = `{version: 1, policies: {
  standing: {key: [user], limits: [{rate: 100/min}]},
  forwarded: {key: [user], limits: [{rate: 30/min}]}}}`

const (
	scaleKeys   = 1_000_000
	scaleLeadIn = 3 * time.Second
	scaleSlice  = 3 * time.Second
)

// A scaleLoad is what each daemon gets: so many gRPC calls a second, with so many checks of random keys.
type scaleLoad struct {
	name          string
	calls, checks int
}

// A scaleAPI is how a system is asked for a batch.
type scaleAPI struct {
	method string
	item   func(key string) []byte
	allows func(answer []byte, checks int) error
}

func drosselScaleAPI(policy string) scaleAPI {
	item := func(key string) []byte { return text(text(nil, 1, policy), 2, key) }
	return scaleAPI{"/drossel.v1.RateLimiter/CheckBatch", item, drosselAllowsAll}
}

var gubernatorScaleAPI = scaleAPI{"/pb.gubernator.V1/GetRateLimits", func(key string) []byte {
	return number(number(number(text(text(nil, 1, policyName), 2, key), 3, 1), 4, 100), 5, time.Minute.Milliseconds())
}, gubernatorAllowsAll}

// BenchmarkScaleOut gives each of 1, 3, 10 and 20 daemons the same load. If a check costs the same CPU time at
// each size, throughput grows with the number of machines. One operation is a slice.
func BenchmarkScaleOut(b *testing.B) {
	for _, size := range []int{1, 3, 10, 20} {
		b.Run(fmt.Sprint("daemons=", size), func(b *testing.B) {
			b.Run("drossel", func(b *testing.B) {
				c := startBuild(b, build(b, "../..", "./cmd/drossel"), size, size, scalePolicies)
				runIdle(b, 16*time.Second) // until the cluster is quiet
				for _, policy := range []string{"standing", "forwarded"} {
					b.Run(policy, func(b *testing.B) { drosselScaleAPI(policy).measure(b, c) })
				}
			})
			b.Run("gubernator", func(b *testing.B) { gubernatorScaleAPI.measure(b, startGubernators(b, size, size)) })
		})
	}
}

func (api scaleAPI) measure(b *testing.B, c *cluster) {
	for _, load := range []scaleLoad{{"single", 100, 1}, {"batch", 10, 100}} {
		b.Run(load.name, func(b *testing.B) {
			api.send(b, c, load, scaleLeadIn)
			var micros []float64
			for b.Loop() {
				before := cpuOf(b, c)
				checks := api.send(b, c, load, scaleSlice)
				micros = append(micros, (cpuOf(b, c)-before).Seconds()*1e6/float64(checks))
			}
			b.ReportMetric(0, "ns/op") // the length of a slice is fixed
			b.ReportMetric(median(micros), "cpu-µs/check")
		})
	}
}

// send sends a load to each daemon at random times, and returns the number of checks.
func (api scaleAPI) send(b *testing.B, c *cluster, load scaleLoad, d time.Duration) (checks int) {
	calls := make([]int, len(c.conns))
	end := time.Now().Add(d)
	err := inParallel(len(c.conns), func(i int) error {
		random := rand.New(rand.NewPCG(streams.Add(1), 0))
		for due := time.Now(); ; calls[i]++ {
			due = due.Add(time.Duration(random.ExpFloat64() * float64(time.Second) / float64(load.calls)))
			if due.After(end) {
				runIdle(b, time.Until(end))
				return nil
			}
			runIdle(b, time.Until(due))
			var message []byte
			for range load.checks {
				message = nested(message, 1, api.item(fmt.Sprint("k", random.IntN(scaleKeys))))
			}
			answer, err := invoke(b.Context(), c.conns[i], api.method, message)
			if err == nil {
				err = api.allows(answer, load.checks)
			}
			if err != nil {
				return err
			}
		}
	})
	if err != nil {
		b.Fatalf("%s: %v", c.name, err)
	}
	for _, n := range calls {
		checks += n * load.checks
	}
	return checks
}
