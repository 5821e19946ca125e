package cpuquota

import (
	"flag"
	"log"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

var (
	enabled  = flag.Bool("quotas", false, "run real processes under CPU quotas")
	isolated = flag.Bool("isolated", false, "internal: this process has its own network namespace")
	serveAt  = flag.String("serve", "", "internal: be an instance of the service, at this IP address")
	owners   = flag.Int("owners", 0, "internal: MaxOwners of that instance")
)

func TestMain(m *testing.M) {
	flag.Parse()
	switch {
	case *serveAt != "":
		serve(*serveAt, flag.Args())
	case *enabled && !*isolated:
		cmd := exec.Command(os.Args[0], append(os.Args[1:], "-isolated")...)
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		if err := cmd.Run(); err != nil {
			log.Fatalf("the tests in a network namespace, which needs root: %v", err)
		}
	default:
		m.Run()
	}
}
