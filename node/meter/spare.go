package meter

import (
	"crypto/rand"
	"os"

	"github.com/drossel-dev/drossel/node/internal/base/diskspace"
)

// While the disk is full, usage is only in memory. An operator may then stop the node to enlarge the disk,
// so a file keeps some space for the last flush.
const (
	spareName  = "spare"
	spareBytes = 4 << 20 // about 12,000 events
	probeBytes = 64 << 10
)

// reserveSpace creates the spare file, once there is usage. m.flushMu must be held.
func (m *Meter) reserveSpace() {
	if m.hasSpare || m.made.Load() == 0 {
		return
	}
	free, _ := diskspace.Of(m.cfg.Dir)
	filler := make([]byte, min(spareBytes, free/8))
	rand.Read(filler) // a file system may compress zeros
	m.hasSpare = os.WriteFile(m.spool.path(spareName), filler, 0o600) == nil
}

// probeSpace returns an error if the disk is still full. A flush without events does not find that out.
func (m *Meter) probeSpace() error {
	path := m.spool.path(temporaryName)
	defer os.Remove(path)
	return os.WriteFile(path, make([]byte, probeBytes), 0o600)
}
