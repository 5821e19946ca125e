package main

import (
	"fmt"
	"slices"

	"github.com/drossel-dev/drossel/node"
)

// maxGuestRows is how many guests a table lists without --wide.
const maxGuestRows = 10

// isServingGuest reports whether m is a guest that has routes to all owners.
func isServingGuest(m node.MemberStatus) bool {
	return !m.Listed && m.Status != nil && m.Status.State == "guest" && m.Status.Waits == ""
}

// foldGuests omits the guests of a large fleet, except a few that need attention. summary counts the rest.
func foldGuests(members []node.MemberStatus) (shown []node.MemberStatus, summary string) {
	self := slices.IndexFunc(members, func(m node.MemberStatus) bool { return m.Self && m.Status != nil })
	if self < 0 {
		return members, ""
	}
	var healthy, others int
	for _, m := range members {
		switch {
		case m.Listed || m.Self:
			shown = append(shown, m)
		case isServingGuest(m) && len(policyWarnings(&m)) == 0 && m.Status.Policies == members[self].Status.Policies:
			healthy++
		default:
			others++
			if others <= maxGuestRows {
				shown = append(shown, m)
			}
		}
	}
	switch {
	case healthy+others <= maxGuestRows:
		return members, ""
	case others > maxGuestRows:
		return shown, fmt.Sprintf("more guests: %d healthy, %d not (--wide lists them)\n", healthy, others-maxGuestRows)
	}
	return shown, fmt.Sprintf("more guests: %d healthy (--wide lists them)\n", healthy)
}
