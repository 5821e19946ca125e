package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
	"github.com/drossel-dev/drossel/transport/api"
)

func costInQuery(r *http.Request) int64 {
	cost, _ := strconv.ParseInt(r.URL.Query().Get("cost"), 10, 64)
	return max(cost, 1)
}

// A twoWindowAPI allows 40 points in any second, and a budget in all. It answers its 20th call with 429.
type twoWindowAPI struct {
	budget int

	mu                 sync.Mutex
	calls              int
	points             []time.Time
	tooFast, overspent int
}

func (p *twoWindowAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.calls++
	cost := int(costInQuery(r))
	switch n := len(p.points) + cost; {
	case p.calls == 20:
	case n > p.budget:
		p.overspent++
	case n > 40 && time.Since(p.points[n-41]) < time.Second:
		p.tooFast++
	default:
		for range cost {
			p.points = append(p.points, time.Now())
		}
		return
	}
	w.Header().Set("Retry-After", "1")
	w.WriteHeader(http.StatusTooManyRequests)
}

func (p *twoWindowAPI) served() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.points)
}

// exhaust lets workers call p until the budget is spent. Every fourth connection is refused.
func (p *twoWindowAPI) exhaust(t *testing.T, nodes []*daemon, workers int, meanwhile func()) {
	server := httptest.NewServer(p)
	defer server.Close()
	refusing := strings.Replace(server.URL, "127.0.0.1", "127.0.0.2", 1)
	var wg sync.WaitGroup
	for _, call := range startWeightedWorkers(t, nodes, workers, fmt.Sprintf("40/s; %d/d", p.budget)) {
		wg.Go(func() {
			for i := range p.budget {
				url := server.URL
				if i%4 == 0 {
					url = refusing
				}
				got := call(fmt.Sprintf("%s/?cost=%d", url, 1+i%3))
				if strings.Contains(got, "rate limited") {
					return
				}
				if url != refusing && got != "200" {
					t.Errorf("call %d: %s", i, got)
				}
			}
		})
	}
	meanwhile()
	wg.Wait()
	t.Logf("%d of %d points were served; %d calls were too fast", p.served(), p.budget, p.tooFast)
	if p.overspent > 0 {
		t.Errorf("%d calls have exceeded the budget", p.overspent)
	}
}

func TestOutgoingWindows(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	p := &twoWindowAPI{budget: 80}
	p.exhaust(t, []*daemon{startSwift(t, patient...)}, 4, func() {})
	if lost := p.budget - p.served(); lost > 2+3*(1+p.tooFast) { // a call that gets 429 stays counted
		t.Errorf("%d points were lost", lost)
	}
}

// TestOutgoingWindowsThroughRestarts measures times, so it needs a quiet machine.
func TestOutgoingWindowsThroughRestarts(t *testing.T) {
	machine.Exhaustive(t)
	nodes := command{swift: true}.cluster(t, 3)
	p := &twoWindowAPI{budget: 800}
	p.exhaust(t, nodes, 6, func() {
		for i, d := range nodes {
			waitEvery(t, 20*time.Millisecond, "more calls", func() bool { return p.served() >= 100+200*i })
			d.terminate(t)
			nodes[i] = startSwift(t, "--name", d.name, "--http", d.http, "--grpc", d.grpc, "--join", nodes[(i+1)%3].gossip)
			agreed(t, nodes...)
		}
	})
	if p.tooFast > 0 || 100*p.served() < 95*p.budget {
		t.Error("want at least 95 % of the budget, and no other 429")
	}
}

func TestWindowsAtDaemons(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	d := startSwift(t, patient...)
	limiter, err := limit.New(limit.Config{Remote: api.ClientConfig{Endpoints: []string{d.grpc}, Deadline: time.Minute}})
	if err != nil {
		t.Fatal(err)
	}
	defer limiter.Close()
	h := limiter.Limit("500/s; 1/d", limit.Named("search"))(http.NotFoundHandler())
	var w *httptest.ResponseRecorder
	for _, status := range []int{http.StatusNotFound, http.StatusTooManyRequests} {
		w = httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", nil))
		if w.Code != status || w.Header().Get("RateLimit-Policy") != `"inline-1s";q=500;w=1, "inline-1d";q=1;w=86400` {
			t.Errorf("got %d, %v", w.Code, w.Header())
		}
	}
	usage := run(t, "usage", "search", "192.0.2.1", "--addr", d.http)
	usage.wants(t, 0, "search-1s", "search-1d")
	if strings.Count(usage.stdout, "search-") != 2 {
		t.Errorf("want two windows:\n%s", usage.stdout)
	}
	run(t, "why", w.Header().Get("X-RateLimit-Denial"), "--addr", d.http).wants(t, 0, "search-1d")
}
