package model

import "slices"

// TurnOff turns the limits of a policy off, or all if the name is empty.
func (m *Model) TurnOff(name string) { m.off[name] = true }

// TurnOn undoes TurnOff for a name, or every TurnOff if it is empty. One policy cannot be excepted from all.
func (m *Model) TurnOn(name string) Answer {
	if name == "" {
		clear(m.off)
	} else if !m.off[name] && m.off[""] {
		return Answer{Invalid: true}
	}
	delete(m.off, name)
	return Answer{Allowed: true}
}

// isOff reports whether a limit of a policy is off. Credits and limits of 0 never are, and tokens and outgoing
// calls need the name.
func (m *Model) isOff(policy string, l Limit) bool {
	isCovered := m.off[""] && l.Unit != Tokens && !m.config.find(policy).Pausable
	return !l.Prepaid && l.capacity() > 0 && (m.off[policy] || isCovered)
}

// hasOff reports whether some limit of a policy is off, which suspends its bans.
func (m *Model) hasOff(policy string) bool {
	return slices.ContainsFunc(m.config.find(policy).Limits, func(l Limit) bool { return m.isOff(policy, l) })
}

// waive removes the costs that rates which are off do not take: all of a request that some limit which is off would
// deny, and those of a past request. With reserves, a quota that would deny waits for the settlement.
func (m *Model) waive(demands []demand, reserves bool) (wouldDeny bool) {
	fits := func(d demand) bool { return d.cost == 0 || d.isAtMost(rat(d.limit.capacity()-d.cost)) }
	wouldDeny = slices.ContainsFunc(demands, func(d demand) bool {
		return m.isOff(d.id.policy, d.limit) && (reserves || !d.after) && !fits(d)
	})
	for i, d := range demands {
		isQuota := d.limit.Quota != ""
		switch {
		case !m.isOff(d.id.policy, d.limit):
		case isQuota && reserves && !fits(d), !isQuota && (wouldDeny || d.after && !reserves):
			demands[i].cost = 0
		}
	}
	return wouldDeny
}
