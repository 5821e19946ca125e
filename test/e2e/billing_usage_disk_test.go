package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

func TestStopWithFullUsageDisk(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	dir, events := smallDisk(t), t.TempDir()
	limits := file(t, "limits.yaml", `{version: 1, policies: {api: {key: [user], limits: [{quota: 99/day}], usage: true}}}`)
	d := start(t, "--policy", limits, "--usage-dir", dir, "--usage-sink", "file:"+events, "--usage-interval", "1s")
	run(t, "check", "api", "ann", "--addr", d.http).wants(t, 0)
	waitFor(t, "the first event to be delivered", func() bool {
		spooled, _ := filepath.Glob(filepath.Join(dir, "*.events.*"))
		return len(spooled) == 0 && run(t, "meter", "verify", events).code == 0
	})
	for i := range 3 { // the node may free a block in between
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint("filler", i)), make([]byte, 2<<20), 0o600); err == nil {
			t.Fatal("the disk is not full")
		}
		run(t, "check", "api", "ann", "--cost", "12", "--addr", d.http).wants(t, 0)
	}
	d.terminate(t)
	run(t, "meter", "verify", events).wants(t, 0, " 37 ")
}

func TestChangedUsageDirIsReported(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	limits := file(t, "limits.yaml", `{version: 1, policies: {api: {key: [user], limits: [{quota: 99/day}], usage: true}}}`)
	args := []string{"--policy", limits, "--data-dir", t.TempDir(), "--usage-sink", "http://" + machine.ClosedAddr(t)}
	d := start(t, args...)
	run(t, "check", "api", "ann", "--addr", d.http).wants(t, 0)
	d.terminate(t)
	d = start(t, append(args, "--usage-dir", t.TempDir())...)
	d.logged(t, "before --usage-dir was set")
}
