package model

// guessPolicy is the policy that counts invalid API keys by address.
const guessPolicy = "guesses"

// Guard applies Config.InvalidKeys to a request from an address, and counts its API key if that is not
// valid. Unless the answer is Allowed or the request is exempt, that is the answer to the request.
func (m *Model) Guard(r Request, address string) Answer {
	l := m.config.InvalidKeys
	id := limitID{guessPolicy, l.Name, address}
	a := m.decide(true, []demand{{counter: m.checkAgainst(id, l), id: id, cost: 1}})
	r.Exempt = false
	if _, valid := m.identifyCheck(r); a.Allowed && !valid {
		m.charge(id, 1)
	}
	return a
}
