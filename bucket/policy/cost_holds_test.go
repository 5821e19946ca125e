package policy_test

import (
	"testing"

	"github.com/drossel-dev/drossel/bucket/policy"
)

func TestHoldsIgnoreLimitsThatDoNotApply(t *testing.T) {
	set, err := policy.Parse("f", []byte(`
version: 1
units: [tokens]
policies:
  p:
    key: [user]
    limits:
      - {name: all, rate: 5000/min, unit: tokens}
      - {name: large, rate: 10/min, unit: tokens, when: {model: large}}
`))
	if err != nil {
		t.Fatal(err)
	}
	p, _ := set.Policy("p")
	for model, want := range map[string]int64{"small": 5000, "large": 10} {
		req := &policy.Request{Attributes: map[string]string{"user": "ann", "model": model}}
		if holds := p.Enforced().Holds(req, nil); len(holds) != 1 || holds[0].Most != want {
			t.Errorf("model %s: %+v, want at most %d", model, holds, want)
		}
	}
}
