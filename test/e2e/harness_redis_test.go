package e2e

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/drossel-dev/drossel/test/machine"
)

// redisServer is a redis-server on a socket.
type redisServer struct {
	socket string
	cmd    *exec.Cmd
}

// newRedis makes a place for one.
func newRedis(t *testing.T) *redisServer {
	t.Helper()
	machine.Program(t, "redis-server")
	dir, err := os.MkdirTemp("", "r") // a short name: sockets have no long ones
	if err != nil {
		t.Fatal(err)
	}
	r := &redisServer{socket: filepath.Join(dir, "s")}
	t.Cleanup(func() {
		if r.cmd != nil {
			r.cmd.Process.Kill()
			r.cmd.Wait()
		}
		os.RemoveAll(dir)
	})
	return r
}

func (r *redisServer) start(t *testing.T) {
	t.Helper()
	r.cmd = exec.Command("redis-server", "--port", "0", "--unixsocket", r.socket, "--save", "", "--appendonly", "no", "--dir", filepath.Dir(r.socket))
	machine.EndWithTests(r.cmd)
	if err := r.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "redis to answer", func() bool {
		c, err := net.Dial("unix", r.socket)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

func (r *redisServer) signal(t *testing.T, s os.Signal) {
	t.Helper()
	if err := r.cmd.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}

func (r *redisServer) url() string { return "unix://" + r.socket }

// say sends an inline command, and returns a reader of the answers.
func (r *redisServer) say(t *testing.T, command string) *bufio.Reader {
	t.Helper()
	c, err := net.Dial("unix", r.socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if _, err := fmt.Fprintf(c, "%s\r\n", command); err != nil {
		t.Fatal(err)
	}
	in := bufio.NewReader(c)
	if line, err := in.ReadString('\n'); err != nil || line != "+OK\r\n" {
		t.Fatalf("%s: %q, %v", command, line, err)
	}
	return in
}

// monitor counts the calls of scripts from here on.
func (r *redisServer) monitor(t *testing.T) (calls func() int64) {
	t.Helper()
	in := r.say(t, "MONITOR")
	var n atomic.Int64
	var marked atomic.Int64
	go func() { // ends with the connection
		for {
			line, err := in.ReadString('\n')
			if err != nil {
				return
			}
			switch _, command, _ := strings.Cut(line, "] "); {
			case strings.Contains(line, "lua]"):
			case strings.HasPrefix(command, `"EVAL`):
				n.Add(1)
			case strings.HasPrefix(command, `"set" "mark"`):
				marked.Add(1)
			}
		}
	}()
	marks := int64(0)
	return func() int64 {
		marks++
		r.say(t, "set mark 1") // what was called before it has been seen when this is
		waitFor(t, "the monitor to see it", func() bool { return marked.Load() >= marks })
		return n.Load()
	}
}
