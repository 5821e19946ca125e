package cpuquota

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// A cgroup limits the CPU time of some processes, as Kubernetes does for a container.
type cgroup struct {
	t         *testing.T
	dir       string
	quotaFile string
}

// ownCPUGroup finds this process's group in a hierarchy of cgroup version 1.
var ownCPUGroup = regexp.MustCompile(`(?m)^\d+:(?:\w+,)*cpu(?:,\w+)*:(.*)$`)

// newCgroup returns a group without a limit. Its processes must end before the test does.
func newCgroup(t *testing.T) cgroup {
	g := cgroup{t: t, quotaFile: "cpu.max"}
	parent := "/sys/fs/cgroup"
	own, _ := os.ReadFile("/proc/self/cgroup")
	if match := ownCPUGroup.FindSubmatch(own); match != nil {
		parent = filepath.Join(parent, "cpu", string(match[1]))
		g.quotaFile = "cpu.cfs_quota_us"
	}
	var err error
	if g.dir, err = os.MkdirTemp(parent, "drossel-"); err != nil {
		machine.Lacks(t, "a cgroup", "run as root, with a writable /sys/fs/cgroup")
	}
	t.Cleanup(func() { os.Remove(g.dir) })
	return g
}

func (g cgroup) add(pid int) { g.write("cgroup.procs", pid) }

// limit sets the quota, in thousandths of a core. The period is 100 ms.
func (g cgroup) limit(millicores int) { g.write(g.quotaFile, 100*millicores) }

// prefer lets the group use its whole quota, even if other processes want the CPU.
func (g cgroup) prefer() {
	if g.quotaFile == "cpu.max" {
		g.write("cpu.weight", 2000)
	} else {
		g.write("cpu.shares", 20000)
	}
}

func (g cgroup) write(file string, value int) {
	if err := os.WriteFile(filepath.Join(g.dir, file), fmt.Append(nil, value), 0); err != nil {
		g.t.Fatal(err)
	}
}
