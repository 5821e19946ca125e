package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/drossel-dev/drossel/node/overview"
	"github.com/drossel-dev/drossel/test/machine"
)

// A fleet runs the program of the embedded guide as a Deployment would: each instance has a new name and
// its own address, and a DNS server lists the running ones.
type fleet struct {
	t      *testing.T
	dns    net.PacketConn
	port   uint16 // for gossip, the same at all instances
	client *http.Client
	zones  int      // over which new instances are spread; 0 is none
	runBy  []string // see command.by

	mu   sync.Mutex
	pods map[netip.Addr]*daemon
}

func newFleet(t *testing.T) *fleet {
	dns, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &fleet{
		t: t, dns: dns, port: netip.MustParseAddrPort(freeAddress(t)).Port(),
		client: &http.Client{Transport: new(http.Transport), Timeout: patience}, pods: make(map[netip.Addr]*daemon),
	}
	t.Cleanup(func() {
		dns.Close()
		f.client.CloseIdleConnections()
	})
	go f.serveDNS()
	return f
}

func (f *fleet) serveDNS() {
	buf := make([]byte, 1500)
	for {
		n, from, err := f.dns.ReadFrom(buf)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buf[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response, m.Authoritative = true, true
		q := m.Questions[0]
		f.mu.Lock()
		for ip, p := range f.pods {
			if q.Type == dnsmessage.TypeA && !p.hasEnded() {
				m.Answers = append(m.Answers, dnsmessage.Resource{
					Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: ip.As4()},
				})
			}
		}
		f.mu.Unlock()
		if reply, err := m.Pack(); err == nil {
			f.dns.WriteTo(reply, from)
		}
	}
}

func (f *fleet) build(release string) string { return compile(f.t, f.source(release)) }

// source returns the guide's program with the addresses of this test, and routes for its state. The long
// timeouts keep a busy machine from causing fallbacks and takeovers.
func (f *fleet) source(release string) string {
	source := blocksOf(f.t, "go", "cmd/drossel/docs/guides/embedded-cluster.md")[0].text
	for _, edit := range [][2]string{
		{`"log"`, `"context"; "encoding/json"; "log"; "net"`},
		{`"limits.yaml"`, `os.Getenv("POLICY")`},
		{`"private"`, `"127.0.0.0/8"`},
		{`":8080"`, `os.Getenv("HTTP")`},
		{`":7946",`, fmt.Sprintf(`os.Getenv("IP") + ":%d", Peer: os.Getenv("IP") + ":0", Expect: 3,
			Zone: os.Getenv("ZONE"), Deadline: 10 * time.Second, FailureTimeout: 2 * time.Second,`, f.port)},
		{`hello\n`, release},
		{`http.NewServeMux()`, `http.NewServeMux()
			mux.HandleFunc("/state", func(w http.ResponseWriter, _ *http.Request) {
				json.NewEncoder(w).Encode(limiter.Node().Partitions())
			})
			mux.HandleFunc("/status", func(w http.ResponseWriter, _ *http.Request) {
				json.NewEncoder(w).Encode(limiter.Node().Status())
			})
			mux.HandleFunc("/finalize", func(w http.ResponseWriter, r *http.Request) {
				if _, err := limiter.Node().FinalizeUpgrade(r.Context()); err != nil {
					http.Error(w, err.Error(), http.StatusConflict)
				}
			})`},
		{`func main() {`, fmt.Sprintf(`func main() {
			net.DefaultResolver.PreferGo = true
			net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) {
				return net.Dial("udp", %q)
			}`, f.dns.LocalAddr())},
	} {
		if strings.Count(source, edit[0]) != 1 {
			f.t.Fatalf("the guide's program should have %s once", edit[0])
		}
		source = strings.Replace(source, edit[0], edit[1], 1)
	}
	return source
}

// fleetPolicy writes the policy file of an image that was built at the given time.
func fleetPolicy(t *testing.T, perDay int, built time.Time) string {
	name := file(t, "limits.yaml",
		fmt.Sprintf("{version: 1, policies: {web: {key: [ip], limits: [{rate: %d/day, consistency: direct}]}}}", perDay))
	if err := os.Chtimes(name, built, built); err != nil {
		t.Fatal(err)
	}
	return name
}

// start starts n instances, and waits until they are ready.
func (f *fleet) start(n int, program, policy string) (started []*daemon) {
	for range n {
		started = append(started, f.launch(program, policy))
	}
	for _, p := range started {
		waitEvery(f.t, 50*time.Millisecond, p.name+" to be ready", func() bool {
			status, _ := f.get(p, "/readyz", nil)
			return status == http.StatusOK
		})
	}
	return started
}

func (f *fleet) launch(program, policy string) *daemon {
	f.mu.Lock()
	defer f.mu.Unlock()
	pid := os.Getpid()
	ip := netip.AddrFrom4([4]byte{127, byte(130 + len(f.pods)), byte(pid >> 8), byte(pid)})
	addr := freeAddress(f.t)
	zone := ""
	if f.zones > 0 {
		zone = fmt.Sprint("zone-", len(f.pods)%f.zones)
	}
	p := launch(f.t, command{program: program, by: f.runBy, env: []string{
		"IP=" + machine.Loopback(f.t, ip.String()), "HTTP=" + addr, "POLICY=" + policy, "ZONE=" + zone,
		fmt.Sprint("DROSSEL_JOIN=dns:///web.test.:", f.port), "DROSSEL_SECRET=0123456789abcdef",
	}})
	p.name = netip.AddrPortFrom(ip, f.port).String()
	p.http = addr
	f.pods[ip] = p
	return p
}

// get returns the status and the body of a response, or 0 and the error.
func (f *fleet) get(p *daemon, path string, header http.Header) (int, []byte) {
	req, _ := http.NewRequest(http.MethodGet, "http://"+p.http+path, nil)
	req.Header = header
	resp, err := f.client.Do(req)
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, body
}

// awaitReplicas waits until the owners decide for all partitions that are placed on them, and one of the
// keepers has a replica of each.
func (f *fleet) awaitReplicas(owners, keepers []*daemon) {
	f.t.Helper()
	isAmong := func(pods []*daemon, name string) bool {
		return slices.ContainsFunc(pods, func(p *daemon) bool { return p.name == name })
	}
	all := slices.Concat(owners, keepers)
	for _, p := range owners {
		waitEvery(f.t, 100*time.Millisecond, "the replicas of "+p.name, func() bool {
			var parts []overview.PartitionStatus
			_, body := f.get(p, "/state", nil)
			if err := json.Unmarshal(body, &parts); err != nil {
				f.t.Fatalf("%v: %s", err, body)
			}
			owned := 0
			for _, part := range parts {
				if part.Owner != part.Placed || !isAmong(all, part.Owner) {
					return false
				}
				if part.Owner != p.name {
					continue
				}
				if part.Here != "open" || !isAmong(keepers, part.CopyAt) {
					return false
				}
				owned++
			}
			return owned > 0
		})
	}
}
