package engine

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/transport/peer/mem"
)

// A check whose owner is replaced while it waits asks the new one, alone as in a batch or with other keys.
func TestAskNewOwner(t *testing.T) {
	const policies = `
policies:
  api: {key: [user], limits: [{rate: 10/d}]}
  pair: {key: [user], with: [all], limits: [{rate: 10/d}]}
  all: {key: [], limits: [{rate: 100/d}]}
`
	for name, tt := range map[string]struct {
		policy string
		batch  bool
	}{"check": {"api", false}, "batch": {"api", true}, "two keys": {"pair", false}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := new(mem.Network)
				engines := startEngines(t, network, 2, tableBytes, policies)
				e, req := engines[0], policy.Request{Policy: tt.policy, Key: keyOwnedBy(t, engines[1], tt.policy)}
				network.Cut("n1", "n2")
				time.AfterFunc(time.Millisecond, func() {
					e.cl.OwnAll()
					e.cl.NotifyChanged()
					e.cl.Peers.ByID()["n2"].GiveUp()
				})
				var d policy.Decision
				if tt.batch {
					d = e.CheckBatch(t.Context(), []policy.Request{req})[0].Decision
				} else {
					d = check(t, e, req)
				}
				if !d.Allowed || d.Degraded || d.Node != "n1" || d.Remaining != 9 {
					t.Errorf("%+v, want it admitted by the new owner", d)
				}
			})
		})
	}
}

// With fixed members new routes are not announced, so a check that has seen them must not wait for that.
func TestAskNewOwnerAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(mem.Network)
		engines := startEngines(t, network, 2, tableBytes, "policies: {api: {key: [user], limits: [{rate: 10/d}]}}")
		e, req := engines[0], policy.Request{Policy: "api", Key: keyOwnedBy(t, engines[1], "api")}
		network.Cut("n1", "n2")
		time.AfterFunc(time.Millisecond, func() {
			e.cl.OwnAll()
			e.cl.Peers.ByID()["n2"].GiveUp()
		})
		begun := time.Now()
		if d := check(t, e, req); d.Degraded || time.Since(begun) != time.Millisecond {
			t.Errorf("%+v after %v, want the decision of the new owner after 1ms", d, time.Since(begun))
		}
	})
}

func TestOwnedCheckDoesNotAllocate(t *testing.T) {
	e := startEngine(t, "policies: {api: {key: [user], limits: [{rate: 1000000/s}]}}")
	for name, req := range map[string]policy.Request{
		"take":                 {Policy: "api", Key: "ann"},
		"look of a middleware": {Policy: "api", Key: "ann", CheckOnly: true, Phase: policy.Admission},
	} {
		if n := testing.AllocsPerRun(1000, func() { check(t, e, req) }); n != 0 {
			t.Errorf("%s: %v allocations, want none", name, n)
		}
	}
}

func TestClip(t *testing.T) {
	for _, key := range []string{
		strings.Repeat("k", maxKeyShown), strings.Repeat("k", 4096), strings.Repeat("ü", 2000),
		strings.Repeat("k", maxKeyShown-1) + "日本",
	} {
		shown := clip(key)
		start, clipped := strings.CutSuffix(shown, "…")
		if clipped != (len(key) > maxKeyShown) || len(start) > maxKeyShown || !utf8.ValidString(shown) ||
			!strings.HasPrefix(key, start) || !clipped && shown != key {
			t.Errorf("%.20q… is shown as %q", key, shown)
		}
	}
}
