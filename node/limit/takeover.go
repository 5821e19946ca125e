package limit

import "github.com/drossel-dev/drossel/node/internal/partition/quiet"

// requireQuickTakeover keeps the cluster of an embedded node from becoming quiet. A limit that fails closed would
// otherwise deny the keys of a crashed owner for 3 s.
func requireQuickTakeover(backend Backend) {
	if wrapper, ok := backend.(*inline); ok {
		backend = wrapper.backend
	}
	if gate := quiet.GateOf(backend); gate != nil {
		gate.Lock()
	}
}
