package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestPythonBurstAndRollingRestart sends bursts of 1,000 parallel checks against a limit of 10, from tasks
// and from threads. With -long, the daemons restart one by one meanwhile.
func TestPythonBurstAndRollingRestart(t *testing.T) {
	machine.Heavy(t)
	t.Parallel()
	pythonEnv(t)
	for _, scheme := range []string{"http", "https"} {
		t.Run(scheme, func(t *testing.T) { testPythonBurst(t, scheme) })
	}
}

func testPythonBurst(t *testing.T, scheme string) {
	const limits = `{version: 1, policies: {api: {key: [user], limits: [{rate: 10/3650d}]}}}`
	ca := newIssuer(t)
	shared := slices.Concat(patient, []string{"--policy", file(t, "limits.yaml", limits)})
	if scheme == "https" {
		shared = append(shared, "--tls-cert", file(t, "node.pem", ca.pair(t, "node")))
	}
	addresses := []string{freeAddress(t), freeAddress(t), freeAddress(t)}
	nodes := make([]*daemon, len(addresses))
	startNode := func(i int) {
		args := slices.Concat(shared, []string{"--name", fmt.Sprint("n", i+1), "--http", addresses[i]})
		if previous := nodes[(i+len(nodes)-1)%len(nodes)]; previous != nil {
			args = append(args, "--join", previous.gossip)
		}
		nodes[i] = startSwift(t, args...)
	}
	cmd := pythonTool(t, "tests/burst.py", file(t, "ca.pem", string(ca.pem)))
	for i, address := range addresses {
		startNode(i)
		cmd.Args = append(cmd.Args, scheme+"://"+address)
	}

	var rounds output
	cmd.Stdout, cmd.Stderr = &rounds, t.Output()
	machine.EndWithTests(cmd)
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	awaitRound := func() {
		before := rounds.String()
		waitFor(t, "a burst", func() bool { return rounds.String() != before })
	}
	if *long {
		awaitRound()
		for i := range nodes {
			nodes[i].terminate(t)
			startNode(i)
			awaitRound()
		}
	}
	stdin.Close() // the program finishes its round
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d rounds", strings.Count(rounds.String(), "\n"))
	for line := range strings.Lines(rounds.String()) {
		if line != "10 10\n" {
			t.Errorf("tasks and threads admitted %q, want 10 each and no errors", line)
		}
	}
}
