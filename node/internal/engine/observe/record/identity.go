package record

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/internal/cluster"
	"github.com/drossel-dev/drossel/node/internal/engine/rules"
)

// An Operation is what a request with an ID asks for.
type Operation byte

// The operations. Their values are part of identities, and must not change.
const (
	Check Operation = iota + 1
	Reservation
	Refund
)

// An Identity is how limits and billing recognize the repetition of a request with an ID. The zero
// Identity is that of a request without one.
type Identity struct {
	Number uint64
}

// Identify returns the identity of a request whose user is known already. known are the known costs of a
// reservation.
func Identify(cl *cluster.Cluster, set *rules.Set, op Operation, req *policy.Request, known map[string]int64) Identity {
	if req.ID == "" {
		return Identity{}
	}
	byID := cl.RequestNumber(req.ID)
	text := append(binary.BigEndian.AppendUint64(make([]byte, 0, 128), byID), byte(op))
	text = binary.AppendVarint(text, requestsOf(req))
	for _, unit := range slices.Sorted(maps.Keys(req.Costs)) {
		if cost := req.Costs[unit]; cost != 0 && unit != policy.Requests {
			text = binary.AppendVarint(append(binary.AppendUvarint(text, uint64(len(unit))), unit...), cost)
		}
	}
	for _, unit := range slices.Sorted(maps.Keys(known)) {
		if cost := known[unit]; cost != 0 { // negated, to differ from the same amount in Costs
			text = binary.AppendVarint(append(binary.AppendUvarint(text, uint64(len(unit))), unit...), -cost)
		}
	}
	// Two users may choose the same ID, and the key of their tenant has to count both.
	if req.Policy != "" && req.Limit == nil {
		if r, err := set.Rule(req.Policy); err == nil {
			text, _ = r.Policy.AppendKeyWithScheme(append(text, 0), req, "") // the limits report an invalid key
		}
	}
	return Identity{Number: cl.RequestNumber(string(text))}
}
