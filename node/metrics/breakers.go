package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/drossel-dev/drossel/node"
)

var breakerByHand = desc("breaker_open", "1 while the breaker of a policy is open by hand, and 0 once it is closed again.", "policy")

func collectBreakers(all []node.Breaker, gauge func(*prometheus.Desc, float64, ...string)) {
	for _, b := range all {
		var open float64
		if b.Open {
			open = 1
		}
		gauge(breakerByHand, open, b.Policy)
	}
}
