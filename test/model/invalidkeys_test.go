package model

import (
	"reflect"
	"testing"
	"time"
)

// guess is a check from an address. Other requests have none, so their invalid keys are not counted.
type guess struct {
	Check   check
	Address string
}

func (s guess) run(r *runner) {
	req := r.request(call(s.Check))
	asked := productRequest(req)
	asked.Attributes["ip"] = s.Address
	got, err := r.product.via(s.Check.Via).Check(r.ctx, asked)
	r.noteVerdict(got)
	if want := r.model.Guard(req, s.Address); !want.Allowed && !req.Exempt {
		r.compare(got, err, want)
	} else {
		r.checked(s.Check.Label, req, got, err)
	}
}

func (g *generator) guess() step {
	c := check(g.call())
	if g.chance(50) {
		c.User = "mallory" // who has no key
	}
	return guess{c, pick(g, "192.0.2.1", "192.0.2.1", "192.0.2.2")}
}

func (g *generator) limitsInvalidKeys() bool { return g.on[invalidKeys] && !g.hasLeases() }

func (g *generator) invalidKeyLimit() Limit {
	if !g.limitsInvalidKeys() {
		return Limit{}
	}
	return pick(g, Limit{Name: "a", Rate: "2/min"}, Limit{Name: "a", Rate: "1/s"}, Limit{Name: "a", Quota: "3/day"})
}

// addInvalidKeyPolicy adds the policy of Config.InvalidKeys to a policy file.
func addInvalidKeyPolicy(file object, l Limit, consistency string, durable bool) {
	if l.Name != "" {
		file["api_keys"].(object)["invalid"] = guessPolicy
		file["policies"].(object)[guessPolicy] = object{
			"key": []string{"ip"}, "on_missing": "skip", "limits": limitList([]Limit{l}),
			"consistency": consistency, "durable": durable,
		}
	}
}

func TestInvalidKeysCountByAddress(t *testing.T) {
	c := userPolicy(tokenRate("a", "10/s"))
	c.APIKeys, c.InvalidKeys = map[string]Identity{apiKeyOf("ann"): {User: "ann"}}, Limit{Name: "a", Rate: "2/min"}
	right, wrong := guess{check{User: "ann", Tokens: 1}, "192.0.2.1"}, guess{check{User: "mallory"}, "192.0.2.1"}
	everywhere(t, c, right, wrong, right, wrong, right, wrong, guess{right.Check, "192.0.2.2"}, pass{30 * time.Second}, right)
}

// Invalid keys are not counted without an address, so clearing it would cause another difference.
func TestShrinkingKeepsTheAddress(t *testing.T) {
	wrong := guess{check{User: "mallory"}, "192.0.2.1"}
	for _, simpler := range simplifications(reflect.ValueOf(wrong)) {
		t.Errorf("%+v was simplified to %+v", wrong, simpler)
	}
}
