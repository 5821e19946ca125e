package gatewaywatch

import (
	"context"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/door"
	"github.com/drossel-dev/drossel/transport/envoy"
)

var chargeWithoutHits = overview.Gap{
	Kind: "hits",
	Fact: "Envoy sends " + envoy.ChargeEntry + " without hits, so each response is charged 1, whatever it has used.",
	Remedy: "Set hits_addend, and put the descriptor under typed_per_filter_config, as in envoy.yaml. " +
		"In the rate_limits of a route or a virtual host, Envoy ignores hits_addend.",
}

// RegisterEnvoy is like envoy.Register, but watches the calls.
func (w *Watcher) RegisterEnvoy(s grpc.ServiceRegistrar, service *envoy.Service) {
	watched := envoyService{service, w, w.Tally(listener, "Envoy's rate limit service"), w.Tally("envoy", "")}
	rls.RegisterRateLimitServiceServer(door.AnyText(s), watched)
}

type envoyService struct {
	*envoy.Service
	watcher        *Watcher
	calls, invalid *Tally
}

func (s envoyService) ShouldRateLimit(ctx context.Context, in *rls.RateLimitRequest) (*rls.RateLimitResponse, error) {
	out, err := s.Service.ShouldRateLimit(ctx, in)
	isCharge, lacksHits := examineCharges(in)
	if !isCharge {
		s.calls.Add(err)
	}
	switch code := status.Code(err); {
	case code == codes.PermissionDenied:
		s.watcher.refuse(fromEnvoy, forbidden)
	case code == codes.InvalidArgument && !isCharge: // Envoy may report a unit that no policy limits
		s.invalid.Fail(err)
	case code == codes.OK && lacksHits:
		s.watcher.record(chargeWithoutHits)
	}
	return out, err
}

// examineCharges reports whether a call has a cost after the response, and whether one lacks its amount.
func examineCharges(in *rls.RateLimitRequest) (isCharge, lacksHits bool) {
	for _, d := range in.GetDescriptors() {
		for _, e := range d.GetEntries() {
			if e.GetKey() != envoy.ChargeEntry {
				continue
			}
			isCharge = true
			if d.GetHitsAddend() == nil && in.GetHitsAddend() == 0 && e.GetValue() != policy.Requests {
				lacksHits = true
			}
		}
	}
	return isCharge, lacksHits
}
