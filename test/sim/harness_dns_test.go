package sim

import (
	"net/netip"
	"time"
)

// A dnsBehavior describes the name that lists a fleet. The zero value answers at once, and truthfully.
type dnsBehavior struct {
	lag       time.Duration // records are published this late
	cache     time.Duration // and answers are cached for this long
	onlyReady bool          // instances are listed once they have started
	hidesCut  bool          // the other side of a network partition is not listed
}

// clusterDNS is the DNS of Kubernetes, and the default of the simulated fleets.
var clusterDNS = dnsBehavior{lag: 2 * time.Second, cache: 30 * time.Second}

// guideJoinTimeout is the JoinTimeout of the program in the guide to embedded clusters.
const guideJoinTimeout = 45 * time.Second

// staleness returns the greatest age of an answer.
func (d dnsBehavior) staleness() time.Duration { return d.lag + d.cache }

// lists reports whether an instance with these times is in the answer to a client. There are two name servers,
// whose caches expire at different times.
func (d dnsBehavior) lists(client netip.AddrPort, created, deleted time.Time) bool {
	phase := d.cache / 2 * time.Duration(1-client.Addr().As4()[3]%2)
	at := time.Now().Add(phase).Truncate(d.cache).Add(-phase - d.lag)
	return !at.Before(created) && (deleted.IsZero() || at.Before(deleted))
}
