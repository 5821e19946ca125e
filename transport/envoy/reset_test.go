package envoy

import (
	"slices"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
)

// The parameter t of the RateLimit header is the time until more quota is available.
func TestTimeUntilMoreQuota(t *testing.T) {
	for _, tt := range []struct {
		limit string
		want  []string // for four requests, 10 s apart
		reset int64    // duration_until_reset of the third, which leaves nothing
	}{
		{"rate: 3/day", []string{"r=2;t=28800", "r=1;t=28790", "r=0;t=28780", "r=0;t=28770"}, 28780},
		{"rate: 3/min, algorithm: fixed_window", []string{"r=2;t=60", "r=1;t=50", "r=0;t=40", "r=0;t=30"}, 40},
	} {
		onNode(t, "  p: {key: [user], limits: [{name: l, "+tt.limit+"}]}\n", func(t *testing.T, s *Service) {
			later(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
			in := &rls.RateLimitRequest{Domain: "edge", Descriptors: []*common.RateLimitDescriptor{
				{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: "ann"}}},
			}}
			var got []string
			for i := range tt.want {
				out, err := s.ShouldRateLimit(t.Context(), in)
				if err != nil {
					t.Fatal(err)
				}
				for _, h := range out.GetResponseHeadersToAdd() {
					if h.GetKey() == "RateLimit" {
						got = append(got, h.GetValue()[len(`"l";`):])
					}
				}
				if reset := out.GetStatuses()[0].GetDurationUntilReset().GetSeconds(); i == 2 && reset != tt.reset {
					t.Errorf("%s: duration_until_reset is %d s, want %d s", tt.limit, reset, tt.reset)
				}
				later(10 * time.Second)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: got %q, want %q", tt.limit, got, tt.want)
			}
		})
	}
}
