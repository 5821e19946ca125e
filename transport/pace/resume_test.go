package pace

import (
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
)

// TestResumesAtItsOwnRate checks that requests which a pause has held back are paced again, and that
// each is charged to a quota once.
func TestResumesAtItsOwnRate(t *testing.T) {
	const quota = "{name: daily, algorithm: fixed_window, rate: 1000/d}"
	for name, text := range map[string]string{
		"pacer":  "limits: [{algorithm: pacer, rate: 5/s, max_wait: 20s}, " + quota + "]",
		"queue":  "max_wait: 20s, limits: [{rate: 5/s, burst: 1}, " + quota + "]",
		"bucket": "limits: [{rate: 5/s, burst: 1}, " + quota + "]",
	} {
		for _, pause := range []string{"0.3", "3", "10"} {
			synctest.Test(t, func(t *testing.T) {
				set, err := policy.Parse("test.yaml", []byte("{version: 1, policies: {out: {key: [place], "+text+"}}}"))
				if err != nil {
					t.Fatal(err)
				}
				n, err := node.New(node.Config{Policies: set})
				if err != nil {
					t.Fatal(err)
				}
				if err := n.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
				defer n.Close()
				s := &server{begun: time.Now(), answers: []answer{{status: 200}, {429, header("Retry-After", pause)}}}
				tr := &Transport{Base: s, Options: Options{Limiter: n, Policy: "out", MaxWait: time.Minute}}
				var wg sync.WaitGroup
				for range 20 {
					wg.Go(func() {
						if _, err := send(tr, request(t, http.MethodGet, "http://a.example/", "")); err != nil {
							t.Errorf("%s, pause of %s s: %v", name, pause, err)
						}
					})
				}
				wg.Wait()
				for i := 1; i < len(s.sent); i++ {
					if s.sent[i]-s.sent[i-1] < 199*time.Millisecond {
						t.Fatalf("%s, pause of %s s: sent at %v, want 200 ms apart", name, pause, s.sent)
					}
				}
				time.Sleep(time.Second)
				r, err := n.Reserve(t.Context(), policy.ReserveRequest{
					Request: policy.Request{Policy: "out", Key: "http://a.example"}, ReportLimits: true,
				})
				left := int64(-1)
				for _, d := range r.Limits {
					if d.LimitName == "daily" {
						left = d.Remaining
					}
				}
				if err != nil || left != 1000-21 {
					t.Errorf("%s, pause of %s s: %d of 1000 left after 21 requests, %v", name, pause, left, err)
				}
			})
		}
	}
}

// TestRateNeedsItsNameToBeOff ties the margins of this package to those by which a node recognizes outgoing calls.
func TestRateNeedsItsNameToBeOff(t *testing.T) {
	for _, rate := range []string{"1/500ms", "1/s", "1/min", "1/15s; 8/30s"} {
		synctest.Test(t, func(t *testing.T) {
			n, err := node.New(node.Config{})
			if err != nil {
				t.Fatal(err)
			}
			if err := n.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			defer n.Close()
			r, err := (&Options{Rate: rate}).parseRate(1)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"", "out"} {
				if _, err := n.TurnLimitsOff(t.Context(), name, time.Time{}, ""); err != nil {
					t.Fatal(err)
				}
				for _, req := range []policy.Request{
					{Policy: "out", Key: "a", Limit: r.window, Longer: r.budgets},
					{Policy: "out", Key: "a" + turnSuffix, Limit: r.pacer(time.Hour)},
				} {
					results := n.CheckBatch(t.Context(), []policy.Request{req})
					d, err := n.Check(t.Context(), req)
					if isOff := d.Allowed && d.Wait() == 0; err != nil || results[0].Err != nil || isOff != (name != "") {
						t.Errorf("%s, with %q off: %+v, %v", rate, name, d, err)
					}
				}
			}
		})
	}
}
