package server

import (
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/transport/door"
)

// listenerGaps implements node.Config.ListenerGaps.
func (o *Options) listenerGaps(ls *listeners, policies *policy.Set) []overview.Gap {
	gaps := ls.gateways.Gaps()
	if ls.llmProxy != nil {
		return gaps
	}
	for name, c := range ls.counts {
		if s := c.Stats(); name != door.Auth && s.Allowed+s.Denied > 0 { // its callers can send any attribute
			return gaps
		}
	}
	attributes, _ := o.auth.headersByAttribute() // validate has checked them
	return append(gaps, ls.gateways.Unreadable(policies, attributes)...)
}
