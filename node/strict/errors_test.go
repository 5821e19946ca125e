package strict_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node/strict"
)

// syncBuffer is a log that is read while it is written.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// TestFullDisk: a Redis that can't save refuses writes. It is told by its name, in the log too, takes nothing, and works again by itself.
func TestFullDisk(t *testing.T) {
	dir := t.TempDir()
	s := newServer(t, "--dir", dir, "--save", "3600 1").start()
	admin := s.admin()
	var log syncBuffer
	c, err := strict.Open(strict.Config{URLs: []string{s.url()}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	answered(t, c, 1, redis.Take, 1)
	if err := os.RemoveAll(dir); err != nil { // it is in no snapshot from here on
		t.Fatal(err)
	}
	tell(t, admin, "BGSAVE")
	key := uint64(1) // a new one each time: a denial writes nothing, and is not refused
	within(t, "refusal", func() bool {
		key++
		_, err := ask(c, key, redis.Take, 1)
		if err != nil && strict.KindOf(err) == strict.Disk && !errors.Is(err, redis.ErrNotDone) {
			t.Errorf("%v: it is not known that nothing was done", err)
		}
		return c.Stats()[0].Errors[strict.Disk] > 0 // told to a check, or to a probe
	})
	within(t, "server that is not asked", func() bool {
		key++
		ask(c, key, redis.Take, 1)
		return c.Stats()[0].Open
	})
	for _, want := range []string{"kind=disk", "MISCONF"} {
		if text := log.String(); !strings.Contains(text, want) {
			t.Errorf("the log has no %s:\n%s", want, text)
		}
	}
	was := c.Stats()[0].Errors[strict.Disk]
	within(t, "probe that is counted by its reason", func() bool { return c.Stats()[0].Errors[strict.Disk] > was })
	tell(t, admin, "CONFIG", "SET", "stop-writes-on-bgsave-error", "no")
	answered(t, c, 1, redis.Take, 1)
}

// TestRefusals: what Redis says is told by its kind, and whether it may have done something.
func TestRefusals(t *testing.T) {
	s := newServer(t).start()
	s.admin()
	p := refuser(t, s)
	c := open(t, "unix://"+p.Addr().String())
	answered(t, c, 1, redis.Look, 0)
	for _, test := range []struct {
		text   string
		kind   strict.Kind
		undone bool
	}{
		{"MISCONF Errors writing to the AOF file: No space left on device", strict.Disk, true},
		{"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. script: 0ab, on @user_script:7.", strict.Disk, true},
		{"ERR Error running script (call to f_0ab): @user_script:7: @user_script: 7: -MISCONF Redis is configured to save RDB snapshots", strict.Disk, true},
		{"NOREPLICAS Not enough good replicas to write.", strict.NoReplicas, true},
		{"ERR Error running script (call to f_0ab): @user_script:7: @user_script: 7: -NOREPLICAS Not enough good replicas to write.", strict.NoReplicas, true},
		{"READONLY You can't write against a read only replica.", strict.ReadOnly, true},
		{"ERR Error running script (call to f_0ab): @user_script:7: @user_script: 7: -READONLY You can't write against a read only replica.", strict.ReadOnly, true},
		{"LOADING Redis is loading the dataset in memory", strict.Loading, true},
		{"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.", strict.Loading, true},
		{"ERR Can not execute the command on a stale replica script: 0ab, on @user_script:7.", strict.Loading, true},
		{"OOM command not allowed when used memory > 'maxmemory'. script: 0ab, on @user_script:7.", strict.Memory, true},
		{"BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.", strict.Busy, true},
		{"BUSY Redis is busy running a module command.", strict.Busy, true},
		{"NOAUTH Authentication required.", strict.Login, true},
		{"WRONGPASS invalid username-password pair or user is disabled.", strict.Login, true},
		{"NOPERM User lim has no permissions to run the 'evalsha' command", strict.Login, true},
		{"DENIED Redis is running in protected mode because protected mode is enabled", strict.Login, true},
		{"ERR ACL failure in script: User lim has no permissions to run the 'pexpire' command script: 0ab, on @user_script:7.", strict.Login, false},
		{"ERR Error running script (call to f_0ab): @user_script:7: The user executing the script can't run this command or subcommand", strict.Login, false},
		{"CLUSTERDOWN Hash slot not served", strict.Cluster, true},
		{"ERR Script attempted to execute a write command while the cluster is down and readonly script: 0ab, on @user_script:7.", strict.Cluster, true},
		{"TRYAGAIN Multiple keys request during rehashing of slot", strict.Cluster, true},
		{"ERR max number of clients reached", strict.Clients, true},
		{"ERR user_script:9: attempt to index a nil value script: 0ab, on @user_script:9.", strict.Script, false},
		{"ERR upstream failure", strict.Other, false},
		{"BUSYKEY Target key name already exists.", strict.Other, false},
	} {
		within(t, "answer", func() bool { // the breaker opens now and then
			answered(t, c, 1, redis.Look, 0)
			p.says <- test.text
			defer func() {
				select {
				case <-p.says:
				default:
				}
			}()
			ctx, cancel := context.WithTimeout(t.Context(), generous)
			defer cancel()
			_, err := c.Ask(ctx, asked(1, redis.Take, 1))
			if strict.KindOf(err) == strict.Down {
				return false
			}
			if kind, undone := strict.KindOf(err), errors.Is(err, redis.ErrNotDone); err == nil || kind != test.kind || undone != test.undone {
				t.Errorf("%s: %v, done nothing: %v; want %v, %v", test.text, kind, undone, test.kind, test.undone)
			}
			return true
		})
	}
}

// refusing passes commands on to a server, but answers one call of a script for each text that it is told.
type refusing struct {
	net.Listener
	says chan string
}

func refuser(t testing.TB, to *server) *refusing {
	t.Helper()
	l, err := net.Listen("unix", filepath.Join(to.dir, "f"))
	if err != nil {
		t.Fatal(err)
	}
	p := &refusing{l, make(chan string, 1)}
	go func() { // ends with the listener
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(c, to) // ends with the connection
		}
	}()
	t.Cleanup(func() { l.Close() })
	return p
}

// serve answers commands one after the other.
func (p *refusing) serve(c net.Conn, to *server) {
	defer c.Close()
	s, err := net.Dial("unix", to.socket)
	if err != nil {
		return
	}
	defer s.Close()
	go io.Copy(c, s) // ends with the connection to the server
	in := bufio.NewReader(c)
	for {
		command, err := readCommand(in)
		if err != nil {
			return
		}
		if strings.Contains(command, "EVALSHA") {
			select {
			case text := <-p.says:
				command = failingCommand(text)
			default:
			}
		}
		if _, err := io.WriteString(s, command); err != nil {
			return
		}
	}
}

// failingCommand returns a command that Redis answers with the error text. A reply from the proxy
// itself could overtake the replies to earlier commands of a pipeline.
func failingCommand(text string) string {
	args := []string{"EVAL", "return {err = ARGV[1]}", "0", text}
	command := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		command = fmt.Appendf(command, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return string(command)
}

// readCommand reads an array of texts as it is sent.
func readCommand(in *bufio.Reader) (string, error) {
	var all strings.Builder
	head, err := in.ReadString('\n')
	all.WriteString(head)
	for n, _ := strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(head, "*"))); n > 0 && err == nil; n-- {
		var size string
		size, err = in.ReadString('\n')
		all.WriteString(size)
		if length, wrong := strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(size, "$"))); wrong == nil && err == nil {
			_, err = io.CopyN(&all, in, int64(length)+2)
		}
	}
	return all.String(), err
}

// TestBusy: a script that keeps Redis busy is told by its name.
func TestBusy(t *testing.T) {
	s := newServer(t, "--lua-time-limit", "1").start()
	admin, other := s.admin(), s.admin()
	c := open(t, s.url())
	answered(t, c, 1, redis.Look, 0)
	ctx, cancel := context.WithTimeout(t.Context(), generous)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- admin.Do(ctx, admin.B().Eval().Script("while true do end").Numkeys(0).Build()).Error()
	}()
	within(t, "busy server", func() bool {
		_, err := c.Ask(ctx, asked(1, redis.Take, 1)) // short timeouts could open the circuit breaker first
		return strict.KindOf(err) == strict.Busy && errors.Is(err, redis.ErrNotDone)
	})
	kill := time.NewTicker(10 * time.Millisecond)
	defer kill.Stop()
	for {
		select {
		case <-ended:
			answered(t, c, 1, redis.Take, 1)
			return
		case <-kill.C:
			other.Do(ctx, other.B().ScriptKill().Build())
		}
	}
}
