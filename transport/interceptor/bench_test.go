package interceptor_test

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/drossel-dev/drossel/transport/interceptor"
)

// discarding is a transport stream that drops all metadata, so that only the interceptor is measured.
type discarding struct{ grpc.ServerTransportStream }

func (discarding) SetHeader(metadata.MD) error  { return nil }
func (discarding) SetTrailer(metadata.MD) error { return nil }

const benchPolicies = `{version: 1, policies: {
  calls: {key: [ip], when: {route: /shop.v1.Orders/Place}, limits: [{rate: 1000000/s}]},
  keys: {key: [api_key], when: {route: /other}, limits: [{rate: 1000000/s}]},
  none: {key: [ip], when: {route: /other}, limits: [{rate: 1/d}]}}}`

var benchCases = []struct {
	name string
	opt  interceptor.Options
}{
	{"address", interceptor.Options{Policy: "calls"}},
	{"proxy", interceptor.Options{Policy: "calls", TrustedProxies: 1}},
	{"metadata", interceptor.Options{Policy: "keys", Key: interceptor.MetadataKey("x-api-key")}},
	{"attributes", interceptor.Options{Policy: "calls", Attributes: interceptor.Attributes}},
	{"matched", interceptor.Options{}},
	{"denied", interceptor.Options{Policy: "none"}},
}

// unaryCalls returns a function that makes a call from the next of 1,000 addresses.
func unaryCalls(tb testing.TB, opt interceptor.Options) func() {
	intercept := interceptor.Unary(limiter(tb, benchPolicies), opt)
	callers := make([]context.Context, 1000)
	for i := range callers {
		addr := &net.TCPAddr{IP: net.IPv4(198, 18, byte(i>>8), byte(i)), Port: 40000}
		ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs(
			":authority", "shop.example.com:443", "content-type", "application/grpc", "user-agent", "grpc-go",
			"x-api-key", "key-"+addr.IP.String(), "x-forwarded-for", addr.IP.String()))
		callers[i] = grpc.NewContextWithServerTransportStream(peer.NewContext(ctx, &peer.Peer{Addr: addr}), discarding{})
	}
	info, n := &grpc.UnaryServerInfo{FullMethod: "/shop.v1.Orders/Place"}, 0
	return func() {
		n++
		intercept(callers[n%len(callers)], nil, info, func(context.Context, any) (any, error) { return nil, nil })
	}
}

func BenchmarkUnary(b *testing.B) {
	for _, c := range benchCases {
		b.Run(c.name, func(b *testing.B) {
			call := unaryCalls(b, c.opt)
			b.ReportAllocs()
			for b.Loop() {
				call()
			}
		})
	}
}

func TestAllocations(t *testing.T) {
	// It makes 7. The race detector adds some, because it empties pools.
	if n := testing.AllocsPerRun(1000, unaryCalls(t, interceptor.Options{Policy: "calls"})); n > 13 {
		t.Errorf("%v allocations for a call that is keyed by address", n)
	}
}
