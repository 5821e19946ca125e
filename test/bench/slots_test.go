package bench

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/api"
)

var idleSlots = flag.Int("slots", 20_000, "open reservations in BenchmarkIdleSlots")

// BenchmarkIdleSlots measures what three daemons spend on open reservations that hold a concurrency
// slot each. One operation is a second.
func BenchmarkIdleSlots(b *testing.B) {
	b.Run("drossel", func(b *testing.B) { measureIdleSlots(b, build(b, "../..", "./cmd/drossel")) })
	if *before != "" {
		b.Run("before", func(b *testing.B) { measureIdleSlots(b, *before) })
	}
}

func measureIdleSlots(b *testing.B, program string) {
	const policies = "{version: 1, policies: {chat: {key: [user], limits: {in_flight: 1}}}}"
	c := startWithFlags(b, program, nodes, policies, func(string) []string {
		return []string{"--deadline", stallTimeout.String(), "--failure-timeout", stallTimeout.String()}
	})
	// reserve asks each daemon for the slots of a third of the keys.
	reserve := func(want bool) {
		err := inParallel(nodes, func(i int) error {
			client, err := api.Dial(api.ClientConfig{Endpoints: c.grpc[i : i+1], Deadline: patience, Fallback: api.FallbackError})
			if err != nil {
				return err
			}
			defer client.Close()
			return checkEach(func(key string) error {
				r, err := client.Reserve(b.Context(), policy.ReserveRequest{
					Request: policy.Request{Policy: "chat", Key: key}, Begin: true, Life: 10 * time.Minute,
				})
				if err == nil && (r.Allowed != want || r.Degraded) {
					err = fmt.Errorf("key %s: %+v, want its owner to answer %v", key, r.Decision, want)
				}
				return err
			}, makeKeys(i**idleSlots, (*idleSlots+i)/nodes))
		})
		if err != nil {
			b.Fatal(err)
		}
	}
	reserve(true)
	runIdle(b, 3*time.Second) // until all are replicated and renewed once
	cpuBefore, bytesBefore := c.usage(b)
	for b.Loop() {
		runIdle(b, time.Second)
	}
	cpuAfter, bytesAfter := c.usage(b)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric((cpuAfter-cpuBefore).Seconds()/b.Elapsed().Seconds(), "cores")
	b.ReportMetric(float64(bytesAfter-bytesBefore)/1e6/b.Elapsed().Seconds(), "written-MB/s")
	reserve(false) // no slot was lost
}

// usage returns the CPU time that the daemons have used, and the bytes that they have written.
func (c *cluster) usage(tb testing.TB) (cpu time.Duration, bytes int64) {
	cpu, err := c.cpu()
	if err != nil {
		tb.Fatal(err)
	}
	for _, d := range c.daemons {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", d.pid))
		if err != nil {
			tb.Fatal(err)
		}
		var read, written int64
		if _, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", &read, &written); err != nil {
			tb.Fatal(err)
		}
		bytes += written
	}
	return cpu, bytes
}
