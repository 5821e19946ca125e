package cpuquota

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/ring"
	"github.com/drossel-dev/drossel/test/machine"
)

// A setup describes a fleet.
type setup struct {
	size       int
	guests     int  // of those
	millicores int  // of each instance; 0 is unlimited
	shared     bool // all instances share one quota
	onRedis    bool
}

type fleet struct {
	setup
	t      *testing.T
	dir    string
	client *http.Client
	pods   []*pod // all that were started
	keys   atomic.Int64

	mu      sync.Mutex
	serving []*pod
}

type pod struct {
	*process
	ip    string
	group cgroup
}

type process struct {
	*exec.Cmd
	ended atomic.Bool
}

// newFleet returns a settled fleet with API keys. The quotas apply from then on.
func newFleet(t *testing.T, s setup) *fleet {
	if !*isolated {
		t.Skip("needs -quotas")
	}
	f := &fleet{setup: s, t: t, dir: t.TempDir()}
	f.client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 500}}
	f.run("ip", "link", "set", "lo", "up")
	if err := os.WriteFile(filepath.Join(f.dir, "limits.yaml"), []byte(policies), 0o600); err != nil {
		t.Fatal(err)
	}
	if s.onRedis {
		f.spawn(machine.Program(t, "redis-server"), "--save", "")
		f.await("Redis", func() bool {
			conn, err := net.Dial("tcp", redisAddr)
			return err == nil && conn.Close() == nil
		})
	}
	for range s.size {
		p := f.start()
		f.await(p.ip, func() bool { return f.serveIfReady(p) })
	}
	if !s.onRedis {
		f.await("the partitions to settle", f.isSettled)
	}
	if !f.get(f.pods[0], "/create-keys", nil) {
		t.Fatal("no API keys were created")
	}
	for _, p := range f.pods {
		if s.millicores > 0 {
			p.group.limit(s.millicores)
		}
	}
	return f
}

func (f *fleet) run(program string, args ...string) {
	if out, err := exec.Command(machine.Program(f.t, program), args...).CombinedOutput(); err != nil {
		f.t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

func (f *fleet) spawn(program string, args ...string) *process {
	p := &process{Cmd: exec.Command(program, args...)}
	p.Dir = f.dir
	p.Env = append(os.Environ(), "GOMAXPROCS=2") // Go's choice under a quota
	machine.EndWithTests(p.Cmd)
	if err := p.Start(); err != nil {
		f.t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		p.Wait()
		p.ended.Store(true)
	})
	f.t.Cleanup(func() {
		p.Process.Kill()
		wg.Wait()
	})
	return p
}

// start starts an instance whose seeds are the serving ones.
func (f *fleet) start() *pod {
	p := &pod{ip: fmt.Sprint("127.0.1.", len(f.pods)+1)}
	args := []string{"-serve", p.ip}
	if f.guests > 0 {
		args = append(args, "-owners", fmt.Sprint(f.size-f.guests))
	}
	if !f.onRedis {
		for _, seed := range append(f.endpoints(), p) {
			args = append(args, seed.ip+":7946")
		}
	}
	if f.shared && len(f.pods) > 0 {
		p.group = f.pods[0].group
	} else {
		p.group = newCgroup(f.t)
	}
	p.process = f.spawn(must(os.Executable()), args...)
	p.group.add(p.Process.Pid)
	f.pods = append(f.pods, p)
	return p
}

func (f *fleet) endpoints() []*pod {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.serving)
}

func (f *fleet) serveIfReady(p *pod) bool {
	if !f.get(p, "/ready", nil) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serving = append(f.serving, p)
	return true
}

// withdraw sends no more requests to an instance.
func (f *fleet) withdraw(p *pod) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.serving = slices.DeleteFunc(f.serving, func(other *pod) bool { return other == p })
}

// get reports whether a request succeeds. It decodes the body into result, unless that is nil.
func (f *fleet) get(p *pod, path string, result any) bool {
	resp, err := f.client.Get("http://" + p.ip + ":8080" + path)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && result != nil {
		err = json.Unmarshal(body, result)
	}
	return err == nil && resp.StatusCode == http.StatusOK
}

func (f *fleet) report(p *pod) (r report) {
	if !f.get(p, "/report", &r) {
		f.t.Fatalf("%s sends no report", p.ip)
	}
	return r
}

// isSettled reports whether all partitions are open, replicated and spread over all serving instances but the guests.
func (f *fleet) isSettled() bool {
	pods := f.endpoints()
	open, guests := 0, 0
	for _, p := range pods {
		r := f.report(p)
		if r.Open == 0 && guests < f.guests && r.Guests == f.guests {
			guests++
			continue
		}
		if r.Open < ring.DefaultPartitions/(2*len(pods)) || (r.Uncopied > 0 && len(pods) > 1) {
			return false
		}
		open += r.Open
	}
	return open == ring.DefaultPartitions && guests == f.guests
}

func (f *fleet) await(what string, done func() bool) {
	f.t.Helper()
	timeout := time.After(3 * time.Minute)
	for !done() {
		select {
		case <-timeout:
			f.t.Fatalf("waited in vain for %s", what)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
