package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"strings"
	"sync"
	"testing"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/test/machine"
)

// oldLimit is a rate limit service that admits so many requests of each path, and counts all of them, as envoyproxy/ratelimit does.
type oldLimit struct {
	ratelimit.UnimplementedRateLimitServiceServer
	admits uint32

	mu   sync.Mutex
	seen map[string]uint32
}

func (o *oldLimit) ShouldRateLimit(_ context.Context, in *ratelimit.RateLimitRequest) (*ratelimit.RateLimitResponse, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	path := in.GetDescriptors()[0].GetEntries()[0].GetValue()
	o.seen[path]++
	s := &ratelimit.RateLimitResponse_DescriptorStatus{
		Code:         ratelimit.RateLimitResponse_OK,
		CurrentLimit: &ratelimit.RateLimitResponse_RateLimit{Name: "old", RequestsPerUnit: o.admits, Unit: ratelimit.RateLimitResponse_RateLimit_HOUR},
	}
	if o.seen[path] > o.admits {
		s.Code = ratelimit.RateLimitResponse_OVER_LIMIT
	}
	return &ratelimit.RateLimitResponse{OverallCode: s.Code, Statuses: []*ratelimit.RateLimitResponse_DescriptorStatus{s}}, nil
}

// serve runs the service until stop is called.
func (o *oldLimit) serve(t *testing.T, options ...grpc.ServerOption) (addr string, stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(options...)
	ratelimit.RegisterRateLimitServiceServer(s, o)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	stop = sync.OnceFunc(func() {
		s.Stop()
		<-served
	})
	t.Cleanup(stop)
	return l.Addr().String(), stop
}

// askEnvoy asks a node about a path as Envoy does, as often, and returns how many requests were admitted, the name of the limit, and the last status.
func askEnvoy(t *testing.T, d *daemon, path string, times int) (admitted int, limit string, code codes.Code) {
	t.Helper()
	conn, err := grpc.NewClient(d.grpc, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for range times {
		r, err := ratelimit.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &ratelimit.RateLimitRequest{Domain: "edge", Descriptors: []*common.RateLimitDescriptor{
			{Entries: []*common.RateLimitDescriptor_Entry{{Key: "path", Value: path}}},
		}})
		if code = status.Code(err); err != nil {
			continue
		}
		if r.GetOverallCode() == ratelimit.RateLimitResponse_OK {
			admitted++
		}
		limit = r.GetStatuses()[0].GetCurrentLimit().GetName()
	}
	return admitted, limit, code
}

// TestEnvoyMigration migrates from another rate limit service and back. A node first relays the old service's
// answers and reports where it would have decided differently. With --envoy-answers it answers itself. The old
// service keeps counting, so that a rollback is correct.
func TestEnvoyMigration(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	old := &oldLimit{admits: 5, seen: map[string]uint32{}}
	addr, stop := old.serve(t)
	limits := file(t, "limits.yaml", `
version: 1
policies: {edge.path: {when: {domain: edge, descriptor: path}, key: [path], limits: [{rate: 2/h}]}}
`)
	node := func(answers string) *daemon {
		return start(t, append(patient, "--policy", limits, "--envoy-old", addr, "--envoy-answers", answers)...)
	}
	const path = "/a\x1b[2J"
	d := node("old")
	run(t, "differences", "--addr", d.http).wants(t, 2, "nothing was compared yet")
	if n, limit, code := askEnvoy(t, d, path, 4); n != 4 || limit != "old" || code != codes.OK {
		t.Errorf("the old service admitted %d of 4 by limit %q, %v", n, limit, code)
	}
	var r result
	waitFor(t, "four requests to be compared", func() bool {
		r = run(t, "differences", "--addr", d.http, "--json")
		return strings.Contains(r.stdout, `"agreed":2,"old_denied":0,"drossel_denied":2`)
	})
	var report struct {
		Policies []struct{ Keys []struct{ Key string } }
	}
	if err := json.Unmarshal([]byte(r.stdout), &report); err != nil || r.code != 1 || report.Policies[0].Keys[0].Key != `"/a\x1b[2J"` {
		t.Errorf("code %d, %v: %s", r.code, err, r.stdout)
	}
	r = run(t, "differences", "--addr", d.http)
	r.wants(t, 1, "answers of the old service", "edge.path", `"/a\x1b[2J"`, "5/hour", "2/hour")
	if n := newWeb(t).metrics(t, d)[`drossel_envoy_compared_total{policy="edge.path",result="drossel_denied"}`]; n != 2 {
		t.Errorf("the metrics have %v differences, want 2", n)
	}
	d.terminate(t)

	d = node("drossel")
	if n, limit, code := askEnvoy(t, d, "/b", 4); n != 2 || limit == "old" || code != codes.OK {
		t.Errorf("Drossel admitted %d of 4 by limit %q, %v", n, limit, code)
	}
	d.terminate(t) // it tells the old service what is under way

	d = node("old")
	if n, limit, code := askEnvoy(t, d, "/b", 4); n != 1 || limit != "old" || code != codes.OK {
		t.Errorf("the old service admitted %d of 4 by limit %q, %v, want 1: it has seen 4 already", n, limit, code)
	}
	stop()
	if _, _, code := askEnvoy(t, d, "/c", 1); code != codes.Unavailable {
		t.Errorf("without the old service Envoy gets %v, want Unavailable", code)
	}
	d.terminate(t)
	d = node("drossel")
	if n, _, code := askEnvoy(t, d, "/c", 4); n != 2 || code != codes.OK {
		t.Errorf("without the old service Drossel admitted %d of 4, %v", n, code)
	}
	run(t, "differences", "--addr", start(t).http).wants(t, 2, "--envoy-old")
}

// TestEnvoyMigrationTLS uses an old service that requires a client certificate.
func TestEnvoyMigrationTLS(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	by := newIssuer(t)
	text := by.pair(t, "ratelimit")
	pair, err := tls.X509KeyPair([]byte(text), []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(by.cert)
	old := &oldLimit{admits: 5, seen: map[string]uint32{}}
	addr, _ := old.serve(t, grpc.Creds(credentials.NewTLS(&tls.Config{
		Certificates: []tls.Certificate{pair}, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert,
	})))
	ca, own := file(t, "ca.pem", string(by.pem)), file(t, "own.pem", by.pair(t, "drossel"))
	d := start(t, append(patient, "--envoy-old", "https://"+addr, "--envoy-old-ca", ca, "--envoy-old-cert", own)...)
	if n, limit, code := askEnvoy(t, d, "/a", 6); n != 5 || limit != "old" || code != codes.OK {
		t.Errorf("the old service admitted %d of 6 by limit %q, %v", n, limit, code)
	}
	run(t, "serve", "--envoy-old", "https://"+addr, "--envoy-old-ca", own+"x").wants(t, 2, "--envoy-old-ca")
}
