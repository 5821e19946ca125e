package server

import (
	"errors"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/drossel-dev/drossel/node"
)

const (
	// baseBytes is what a member of a small cluster needs without any key.
	baseBytes = 64 << 20
	// tablesPerNode is how many times TableBytes a node may need for its buckets, replicas, handoffs
	// and smaller tables, with some room for garbage. See node.Config.TableBytes.
	tablesPerNode = 4
	// minTableBytesPerPartition keeps a derived size above the minimum that a node accepts.
	minTableBytesPerPartition = 16 << 10
)

// heapLimit returns the soft limit for the Go runtime. The rest is for the program's code, the
// mapped database and socket buffers.
func heapLimit(containerLimit int64) int64 { return containerLimit / 10 * 9 }

// tableBytes returns the largest table size with which a node fits into containerLimit. It never
// exceeds cfg.TableBytes, because all services of a machine may share the limit.
func tableBytes(cfg node.Config, containerLimit int64) int64 {
	fits := (heapLimit(containerLimit) - baseBytes) / tablesPerNode
	return min(cfg.TableBytes, max(fits, int64(cfg.Ring.Partitions)*minTableBytesPerPartition))
}

// fitMemory derives the table size and the runtime's memory limit from the limit of the process's
// cgroup. --table-bytes and GOMEMLIMIT take precedence.
func (o *Options) fitMemory() {
	log := o.node.Logger
	found, err := memlimit.FromCgroup()
	if err != nil {
		if !errors.Is(err, memlimit.ErrNoLimit) {
			log.Debug("the memory limit is unknown", "error", err)
		}
		return
	}
	limit := int64(min(found, 1<<62))
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(heapLimit(limit))
	}
	fits := tableBytes(o.node, limit)
	if !o.flags.Changed("table-bytes") {
		o.node.TableBytes = fits
	} else if fits < o.node.TableBytes {
		log.Warn("a full table may exceed the memory limit; raise the limit, or remove --table-bytes",
			"limit", limit, "table_bytes", o.node.TableBytes, "fits", fits)
	}
	log.Info("memory is limited", "limit", limit, "gomemlimit", debug.SetMemoryLimit(-1), "table_bytes", o.node.TableBytes)
}
