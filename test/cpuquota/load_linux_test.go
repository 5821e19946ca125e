package cpuquota

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// roundsPerRequest returns the argument for which compute takes 10 ms.
var roundsPerRequest = sync.OnceValue(func() int {
	const sample = 10000
	quickest := time.Hour
	for range 50 {
		began := time.Now()
		compute(sample)
		quickest = min(quickest, time.Since(began))
	}
	return int(sample * 10 * time.Millisecond / quickest)
})

// saturate keeps 100 costly requests in flight at each of some instances, until stop is called.
func (f *fleet) saturate(pods ...*pod) (stop func()) {
	rounds := roundsPerRequest()
	ctx, cancel := context.WithCancel(f.t.Context())
	var wg sync.WaitGroup
	for _, p := range pods {
		for range 100 {
			wg.Go(func() {
				for ctx.Err() == nil && !p.ended.Load() {
					f.get(p, fmt.Sprintf("/work?rounds=%d&key=%d", rounds, f.keys.Add(1)), nil)
				}
			})
		}
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// A result describes requests that fit their limits.
type result struct {
	refused     int
	lastRefusal time.Duration   // when that request was sent, from the first one
	latencies   []time.Duration // sorted
}

func (r result) String() string {
	median := r.latencies[len(r.latencies)/2].Round(time.Millisecond)
	return fmt.Sprintf("%d of %d refused, the last after %v; median latency %v",
		r.refused, len(r.latencies), r.lastRefusal.Round(time.Millisecond), median)
}

// probe sends a login, a charge of credits and a new API key in each interval, until during returns.
func (f *fleet) probe(interval time.Duration, during func()) (r result) {
	ctx, cancel := context.WithCancel(f.t.Context())
	began := time.Now()
	var mu sync.Mutex
	send := func(p *pod, path string) {
		sent := time.Now()
		admitted := f.get(p, path, nil)
		mu.Lock()
		defer mu.Unlock()
		r.latencies = append(r.latencies, time.Since(sent))
		if !admitted {
			r.refused++
			r.lastRefusal = max(r.lastRefusal, sent.Sub(began))
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			pods := f.endpoints()
			for _, route := range routes[1:] {
				wg.Go(func() { send(pods[i%len(pods)], fmt.Sprintf("/%s?key=%d", route, i%apiKeys)) })
			}
			<-time.After(interval)
		}
	})
	during()
	cancel()
	wg.Wait()
	slices.Sort(r.latencies)
	f.t.Log(r)
	return r
}

// lasting returns a function that takes the given time.
func lasting(d time.Duration) func() { return func() { <-time.After(d) } }
