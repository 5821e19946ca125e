package model

import (
	"cmp"
	"slices"
	"time"
)

// finishWithin is how long the requests of a revoked API key can be refunded and charged.
const finishWithin = 24 * time.Hour

// formerOwner returns the owner of a key that is valid, or was revoked recently. A node that has started
// since then need not know it, but may, from the policies that it has started with.
func (m *Model) formerOwner(apiKey string, uptime time.Duration) (Identity, bool) {
	if owner, ok := m.config.APIKeys[apiKey]; ok {
		return owner, true
	}
	for _, rev := range slices.Backward(m.earlier) {
		if owner, ok := rev.APIKeys[apiKey]; ok {
			ago := m.now.Sub(rev.until)
			return owner, ago < finishWithin && (ago < uptime || m.knowsOwner)
		}
	}
	return Identity{}, false
}

// identifyEnded is identify for a refund or a late charge.
func (m *Model) identifyEnded(r Request, uptime time.Duration) (_ Request, valid bool) {
	if identified, valid := m.identify(r); valid {
		return identified, true
	}
	r.Requests = cmp.Or(r.Requests, 1)
	r.APIKey = scheme.ReplaceAllString(r.APIKey, "")
	owner, valid := m.formerOwner(r.APIKey, uptime)
	if !valid {
		return Request{}, false
	}
	r.User = owner.User
	r.Tier = owner.Tier
	return r, true
}

// identifyCheck is identify for a check, which is a late charge if its policy charges afterwards.
func (m *Model) identifyCheck(r Request) (_ Request, valid bool) {
	if m.config.find(r.Policy).After {
		return m.identifyEnded(r, m.uptime)
	}
	return m.identify(r)
}
