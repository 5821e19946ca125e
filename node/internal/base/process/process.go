package process

import (
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/cespare/xxhash/v2"
)

// MemoryLimit returns the memory limit of the process's cgroup in bytes, or 0 if none is known.
var MemoryLimit = sync.OnceValue(func() int64 {
	limit, err := memlimit.FromCgroup()
	if err != nil {
		return 0
	}
	return int64(min(limit, 1<<62))
})

// headerBytes covers the Go build ID, a hash of the whole executable that the linker puts at its start.
// If a build omits the ID, the sizes of the sections are still there.
const headerBytes = 64 << 10

// Build returns an ID that differs between executables.
var Build = sync.OnceValue(func() string {
	hash := xxhash.New()
	if info, ok := debug.ReadBuildInfo(); ok { // in case the executable is not readable
		fmt.Fprint(hash, info)
	}
	path, _ := os.Executable() // after an error Open fails too
	if f, err := os.Open(path); err == nil {
		defer f.Close()
		_, _ = io.CopyN(hash, f, headerBytes) // any prefix will do
	}
	return fmt.Sprintf("%016x", hash.Sum64())
})
