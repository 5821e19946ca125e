package e2e

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/drossel-dev/drossel/node/limit"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestBurstsOfGoAndNode sends bursts of 1,000 parallel checks against a limit of 10. With -long, the
// daemons restart one by one meanwhile. Node.js has 1,024 open files; run `ulimit -n 1024` first to limit Go too.
func TestBurstsOfGoAndNode(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) { testBursts(t, scheme) })
	}
}

func testBursts(t *testing.T, scheme string) {
	const limits = `{version: 1, policies: {api: {key: [user], limits: [{rate: 10/3650d}]}}}`
	dir := nodeClient(t)
	ca := newIssuer(t)
	shared := slices.Concat(patient, []string{"--policy", file(t, "limits.yaml", limits)})
	remote := limit.Remote{Deadline: 30 * time.Second}
	if scheme == "https" {
		shared = append(shared, "--tls-cert", file(t, "node.pem", ca.pair(t, "node")))
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(ca.pem)
		remote.TLS = credentials.NewClientTLSFromCert(roots, "")
	}
	var addresses, urls []string
	nodes := make([]*daemon, 3)
	startNode := func(i int) {
		args := []string{"--name", fmt.Sprint("n", i+1), "--http", addresses[i], "--grpc", remote.Endpoints[i]}
		if previous := nodes[(i+2)%3]; previous != nil {
			args = append(args, "--join", previous.gossip)
		}
		nodes[i] = startSwift(t, slices.Concat(shared, args)...)
	}
	for i := range nodes {
		addresses = append(addresses, freeAddress(t))
		remote.Endpoints = append(remote.Endpoints, freeAddress(t))
		urls = append(urls, scheme+"://"+addresses[i])
		startNode(i)
	}
	inGo, err := limit.New(limit.Config{Policy: "api", Remote: remote})
	if err != nil {
		t.Fatal(err)
	}
	defer inGo.Close()
	inNode := startDriver(t, nodeTool(t, dir, "sh", "-c", "ulimit -n 1024 && exec node test/driver.js"))
	inNode(t, object{"op": "new", "urls": urls, "timeout": 30, "tls": object{"ca": string(ca.pem)}})

	var stop atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop.Store(true)
	for name, burst := range map[string]func(key string) any{
		"Go": func(key string) any { return admitInParallel(t, inGo, key) },
		"Node.js": func(key string) any {
			return inNode(t, object{"op": "parallel", "policy": "api", "key": key, "times": 1000})["admitted"]
		},
	} {
		clients.Go(func() {
			n := 0
			for ; n == 0 || !stop.Load(); n++ {
				if got := burst(fmt.Sprint(name, n)); got != 10.0 {
					t.Errorf("%s admitted %v in burst %d, want 10", name, got, n)
				}
			}
			t.Logf("%s: %d bursts", name, n)
		})
	}
	if *long {
		for i := range nodes {
			nodes[i].terminate(t)
			startNode(i)
		}
	}
}

func admitInParallel(t *testing.T, l *limit.Limiter, key string) float64 {
	var admitted atomic.Int64
	var checks sync.WaitGroup
	for range 1000 {
		checks.Go(func() {
			if ok, err := l.Allow(t.Context(), key); ok || err != nil {
				admitted.Add(1)
			}
		})
	}
	checks.Wait()
	return float64(admitted.Load())
}

// TestRemoteTakesSlots holds the only slot of a policy, without the option InFlight.
func TestRemoteTakesSlots(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	const limits = `{version: 1, policies: {api: {key: [user], limits: {in_flight: 1}}}}`
	d := startSwift(t, "--policy", file(t, "limits.yaml", limits))
	for name, countIf := range map[string]func(int) bool{"all": nil, "failures": func(status int) bool { return status == 401 }} {
		l, err := limit.New(limit.Config{
			Policy: "api", Header: "X-User", CountIf: countIf,
			Remote: limit.Remote{Endpoints: []string{d.grpc}, Deadline: time.Minute, Leases: true},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		serve := func(during func()) int {
			w := httptest.NewRecorder()
			r := httptest.NewRequest("GET", "/", nil)
			r.Header.Set("X-User", name)
			l.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusOK)
				during()
			})).ServeHTTP(w, r)
			return w.Code
		}
		second := 0
		first := serve(func() { second = serve(func() {}) })
		if first != 200 || second != 429 {
			t.Errorf("counting %s: statuses %d and %d, want 200 and 429", name, first, second)
		}
		waitFor(t, "the slot to be free", func() bool { return serve(func() {}) == 200 })
	}
}
