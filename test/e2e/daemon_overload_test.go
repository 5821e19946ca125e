package e2e

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
	"github.com/drossel-dev/drossel/transport/middleware"
)

// The backend answers 100 calls a second at best, and its clients give up after a second.
const backendWorkers, backendTakes, backendCapacity, clientGivesUp = 10, 100 * time.Millisecond, 100, time.Second

// crowdedBackend has workers and a queue. It works for clients that have left, and gets up to a third slower when it is crowded.
func crowdedBackend(t *testing.T) http.Handler {
	ends, random := t.Context(), machine.Rand(t, 1)
	workers := make(chan struct{}, backendWorkers)
	var inside atomic.Int64
	return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		inside.Add(1)
		defer inside.Add(-1)
		select {
		case workers <- struct{}{}:
			crowd := min(max(float64(inside.Load())/backendWorkers-2, 0)/20, 0.5)
			<-time.After(time.Duration(float64(backendTakes) * (1 + crowd) * math.Exp(0.3*random.NormFloat64()-0.045)))
			<-workers
		case <-ends.Done():
		}
	})
}

// second counts by tier: the requests that were made in it, those of them that were never answered, and the answers in it.
type second struct{ made, lost, answered [3]atomic.Int64 }

var overloadTiers = []string{"gold", "silver", "free"}

// overload sends as many requests in each second as load says, in times the capacity. A client tries three times, and obeys Retry-After.
func overload(t *testing.T, service http.Handler, load []float64) []second {
	arrivals, jitter := machine.Rand(t, 2), machine.Rand(t, 3)
	seconds, begun := make([]second, len(load)), time.Now()
	var clients sync.WaitGroup
	for at := 0.0; int(at) < len(load); at += arrivals.ExpFloat64() / backendCapacity / load[int(at)] {
		<-time.After(time.Until(begun.Add(time.Duration(at * float64(time.Second)))))
		tier, _ := slices.BinarySearch([]float64{0.15, 0.4}, arrivals.Float64())
		made, target := &seconds[int(at)], fmt.Sprintf("/?tier=%s&tenant=%d", overloadTiers[tier], arrivals.IntN(20))
		made.made[tier].Add(1)
		clients.Go(func() {
			for range 3 {
				ok, retry := attempt(service, target)
				now := int(time.Since(begun).Seconds())
				if ok && now < len(load) {
					seconds[now].answered[tier].Add(1)
				}
				if ok || now+retry >= len(load) {
					return
				}
				<-time.After(time.Duration(retry)*time.Second + time.Duration(jitter.Int64N(int64(200*time.Millisecond))))
			}
			made.lost[tier].Add(1)
		})
	}
	clients.Wait()
	return seconds
}

func attempt(service http.Handler, target string) (ok bool, retryAfter int) {
	ctx, cancel := context.WithTimeout(context.Background(), clientGivesUp)
	defer cancel()
	w, done := httptest.NewRecorder(), make(chan struct{})
	go func() {
		defer close(done)
		service.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", target, nil))
	}()
	select {
	case <-done:
		retryAfter, _ = strconv.Atoi(w.Header().Get("Retry-After"))
		return w.Code == http.StatusOK, retryAfter
	case <-ctx.Done():
		return false, 0
	}
}

// TestOverload gives two backends three times their load. Three daemons protect one of them. With -pictures it draws both.
func TestOverload(t *testing.T) {
	machine.Heavy(t)
	// With the race detector, the daemons saturate two cores at this load, and leave the backend idle.
	nodes := command{swift: true}.cluster(t, 3, "--deadline", "200ms",
		"--policy", file(t, "limits.yaml", "{version: 1, tiers: [gold, silver, free], policies: {search: {key: [], protect: true}}}"))
	client, err := api.Dial(api.ClientConfig{Endpoints: []string{nodes[0].grpc, nodes[1].grpc, nodes[2].grpc}, Deadline: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	protect := middleware.New(client, middleware.Options{InFlight: true, Attributes: func(r *http.Request) map[string]string {
		return map[string]string{"tier": r.FormValue("tier"), "tenant": r.FormValue("tenant")}
	}})
	before, during, after := 3, 8, 4
	if *long {
		before, during, after = 10, 30, 50
	}
	load := slices.Concat(slices.Repeat([]float64{0.6}, before), slices.Repeat([]float64{3}, during), slices.Repeat([]float64{0.6}, after))
	var runs [2][]second
	var both sync.WaitGroup
	both.Go(func() { runs[0] = overload(t, crowdedBackend(t), load) })
	both.Go(func() { runs[1] = overload(t, protect(crowdedBackend(t)), load) })
	both.Wait()

	var work [2]float64
	for i, seconds := range runs {
		var made, lost, answered [3]float64
		for s := before; s < before+during; s++ {
			for tier := range overloadTiers {
				made[tier] += float64(seconds[s].made[tier].Load())
				lost[tier] += float64(seconds[s].lost[tier].Load())
				answered[tier] += float64(seconds[s].answered[tier].Load())
			}
		}
		work[i] = (answered[0] + answered[1] + answered[2]) / backendCapacity / float64(during)
		t.Logf("%s: useful work %.2f; by tier %v requests, %v lost, %v answers", runTitles[i], work[i], made, lost, answered)
		if i == 1 && (lost[0] >= made[0]/100 || answered[0] < 0.75*made[0] || answered[2] == 0 || work[1] < 2*work[0]) {
			t.Error("want the best tier served, the lowest not starved, and at least twice the work")
		}
	}
	if *pictures != "" {
		if err := os.WriteFile(filepath.Join(*pictures, "overload.svg"), []byte(drawOverload(runs, load)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

var runTitles = [2]string{"Without Drossel", "With protect: true"}

func drawOverload(runs [2][]second, load []float64) string {
	const width, scale = 340.0, 0.6
	colours, step := []string{"#14191f", "#7089a3", "#c5d1dd"}, width/float64(len(load))
	var b strings.Builder
	b.WriteString(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 800 290" font-family="sans-serif" font-size="12">` + "\n" + `<rect width="800" height="290" fill="#fff"/>`)
	for i, seconds := range runs {
		fmt.Fprintf(&b, "\n"+`<g transform="translate(%d 230)"><text y="-205" font-size="15" font-weight="bold">%s</text>`, 40+400*i, runTitles[i])
		outline := func(height func(second int) float64) (path string) {
			for s := range load {
				path += fmt.Sprintf("V%.0fh%.2f", -scale*height(s), step)
			}
			return path
		}
		for top := 2; top >= 0; top-- {
			fmt.Fprintf(&b, "\n"+`<path fill="%s" d="M0 0%sV0"/>`, colours[top], outline(func(s int) (sum float64) {
				for tier := range top + 1 {
					sum += float64(seconds[s].answered[tier].Load())
				}
				return sum
			}))
		}
		fmt.Fprintf(&b, "\n"+`<path fill="none" stroke="#c43a0c" d="M0 %.0f%s"/>`, -scale*load[0]*backendCapacity, outline(func(s int) float64 { return load[s] * backendCapacity }))
		for rate := 0.0; rate <= 3*backendCapacity; rate += backendCapacity {
			fmt.Fprintf(&b, `<path stroke="#0003" d="M0 %.0fh%v"/><text x="-6" y="%.0[1]f" dy="4" text-anchor="end">%[3]v</text>`, -scale*rate, width, rate)
		}
		for s := 0; s <= len(load); s += 30 {
			fmt.Fprintf(&b, `<text x="%.0f" y="16" text-anchor="middle">%d s</text>`, float64(s)*step, s)
		}
		b.WriteString("</g>")
	}
	b.WriteString("\n" + `<text x="40" y="276"><tspan fill="#c43a0c">— new requests a second.</tspan> Answered in time:`)
	for tier, name := range overloadTiers {
		fmt.Fprintf(&b, ` <tspan fill="%s">■</tspan> %s`, colours[tier], name)
	}
	return b.String() + "</text>\n</svg>\n"
}
