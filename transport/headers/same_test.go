package headers_test

import (
	"math"
	"net/http"
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/headers"
)

func TestSameAsReference(t *testing.T) {
	numbers := rapid.SampledFrom([]int64{0, 1, 2, 99, 100, 1e8, 1e15, math.MaxInt64})
	times := rapid.SampledFrom([]time.Duration{0, 1, time.Second, 1500 * time.Millisecond, time.Hour, math.MaxInt64})
	names := rapid.SampledFrom([]string{"", "api", "day", `a"b\c`, "bü\n\xff"})
	decisions := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) policy.Decision {
		yes := func(label string) bool { return rapid.Bool().Draw(t, label) }
		return policy.Decision{
			Allowed: yes("allowed"), Never: yes("never"), ShadowDenied: yes("shadow"), Refills: yes("refills"),
			DecidedBy: rapid.SampledFrom([]policy.DecidedBy{policy.Owner, policy.Lease, policy.Unknown, policy.Timeout}).Draw(t, "by"),
			Refusal:   rapid.SampledFrom([]policy.Refusal{0, 0, policy.KeptBack, policy.BackendFull}).Draw(t, "refusal"),
			Policy:    names.Draw(t, "policy"), LimitName: names.Draw(t, "name"),
			Unit:  rapid.SampledFrom([]string{"", policy.Requests, policy.Price, "tokens"}).Draw(t, "unit"),
			Limit: numbers.Draw(t, "limit"), Remaining: numbers.Draw(t, "remaining"),
			Window: times.Draw(t, "window"), RetryAfter: times.Draw(t, "retry"), ResetAfter: times.Draw(t, "reset"),
		}
	}), 0, 5)
	now := time.Unix(1_800_000_000, 5)
	rapid.Check(t, func(t *rapid.T) {
		ds := decisions.Draw(t, "decisions")
		for _, d := range ds { // the usual case has its own code
			d.Allowed, d.ShadowDenied, d.Unit = true, false, ""
			want, got := http.Header{}, http.Header{}
			for _, f := range referenceFields(headers.Default(), now, d) {
				want.Set(f.Name, f.Value)
			}
			if headers.Set(got, headers.Default(), nil, d); !reflect.DeepEqual(got, want) {
				t.Fatalf("%+v:\nSet  %q\nwant %q", d, got, want)
			}
		}
		for n := range len(ds) + 1 {
			for s := headers.None; s <= headers.Draft12; s++ {
				for _, styles := range [][]headers.Style{{s}, {s, headers.OpenAI}, {headers.Draft11, s}} {
					want, wantHeader, header := referenceFields(styles, now, ds[:n]...), http.Header{}, http.Header{}
					for _, f := range want {
						wantHeader.Set(f.Name, f.Value)
					}
					headers.Set(header, styles, func() time.Time { return now }, ds[:n]...)
					if got := headers.Fields(styles, now, ds[:n]...); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(header, wantHeader) {
						t.Fatalf("%v of %d decisions:\nFields %q\nSet    %q\nwant   %q", styles, n, got, header, want)
					}
				}
			}
		}
	})
}

// TestSetValuesAreApart: the values share an array, and Add must not overwrite the next one.
func TestSetValuesAreApart(t *testing.T) {
	h := http.Header{}
	headers.Set(h, headers.Default(), nil, policy.Decision{Allowed: true, LimitName: "api", Limit: 5, Remaining: 4})
	if h.Add("X-RateLimit-Limit", "9"); h.Get("X-RateLimit-Remaining") != "4" {
		t.Error(h)
	}
}
