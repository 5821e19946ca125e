package limit

import "github.com/drossel-dev/drossel/node/internal/partition/quiet"

// announceFailClosed keeps the cluster of an embedded node from becoming quiet, and gives a name no standing
// allowances. The limit would otherwise deny the keys of a crashed owner for 3 s, or admit them without an owner.
func announceFailClosed(backend Backend, name string) {
	if wrapper, ok := backend.(*inline); ok {
		backend = wrapper.backend
	}
	quiet.FailClosed(backend, name)
}
