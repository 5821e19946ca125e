package bench

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/test/authority"
	"github.com/drossel-dev/drossel/test/machine"
)

// stallTimeout is the deadline of checks, and the failure timeout of nodes. It makes a busy machine
// show as latency, and not as requests that a fallback decides.
const stallTimeout = 5 * time.Second

var stallFlags = []string{"--deadline", stallTimeout.String(), "--failure-timeout", stallTimeout.String()}

func customerKey(i int) string { return fmt.Sprintf("sk-%032d", i) }

func customerAddress(i int) string {
	return fmt.Sprintf("198.%d.%d.%d", 18+i/62500, i/250%250, i%250+1)
}

// customerKeys returns the API keys of n customers. Every fourth has the tier pro.
func customerKeys(n int) (keys []policy.APIKey) {
	for i := range n {
		k := policy.APIKey{Hash: policy.HashKey(customerKey(i)), User: fmt.Sprint("u", i), Tenant: fmt.Sprint("t", i), Tier: "free"}
		if i%4 == 0 {
			k.Tier = "pro"
		}
		keys = append(keys, k)
	}
	return keys
}

// startWebhook returns the URL of a receiver of notifications, and a new secret.
func startWebhook(tb testing.TB) (url, secret string) {
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	tb.Cleanup(receiver.Close)
	return receiver.URL, "whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text()+rand.Text()))
}

// services are the instances of a Service, with their Redis if they have one.
type services struct {
	cluster
	control []*rpc.Client
}

// startEmbeddedServices starts instances whose nodes have the sizes in cfg.
func startEmbeddedServices(tb testing.TB, program string, customers int, cfg serviceConfig) *services {
	cfg.Webhook, cfg.Secret = startWebhook(tb)
	addrs := freeAddrs(tb, 2*nodes)
	cfg.Join = addrs[:nodes]
	var configs []serviceConfig
	for i := range nodes {
		cfg.HTTP = addrs[nodes+i]
		cfg.Name = fmt.Sprint("n", i+1)
		cfg.Gossip = addrs[i]
		cfg.Dir = tb.TempDir()
		configs = append(configs, cfg)
	}
	return startServices(tb, program, "drossel", configs, customers)
}

func startRedisServices(tb testing.TB, customers int) *services {
	server, redis := startRedisAt(tb)
	var configs []serviceConfig
	for _, addr := range freeAddrs(tb, nodes) {
		configs = append(configs, serviceConfig{HTTP: addr, Redis: redis})
	}
	s := startServices(tb, thisProgram(tb), "redis", configs, customers)
	s.daemons = append(s.daemons, server)
	return s
}

// startDurableRedisServices is startRedisServices with what Drossel's nodes have too: TLS, a replica, and
// an append-only file.
func startDurableRedisServices(tb testing.TB, customers int) *services {
	ca, dir := authority.New(tb, "redis"), tb.TempDir()
	certificate, key := ca.Issue(tb, time.Now().Add(24*time.Hour))
	common := []string{"--bind", "127.0.0.1", "--port", "0", "--save", "", "--appendonly", "yes",
		"--tls-auth-clients", "no", "--tls-replication", "yes", "--repl-diskless-sync-delay", "0"}
	for name, text := range map[string][]byte{"cert": certificate, "key": key, "ca-cert": ca.PEM} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			tb.Fatal(err)
		}
		common = append(common, "--tls-"+name+"-file", filepath.Join(dir, name))
	}
	addrs := freeAddrs(tb, 2+nodes)
	var servers []daemon
	for _, addr := range addrs[:2] {
		host, port, _ := net.SplitHostPort(addr)
		args := append(slices.Clip(common), "--tls-port", port, "--dir", tb.TempDir())
		servers = append(servers, start(tb, machine.Program(tb, "redis-server"), nil, args...))
		common = append(common, "--replicaof", host, port)
	}
	cfg := serviceConfig{Redis: addrs[0], RedisCA: string(ca.PEM)}
	waitFor(tb, "the replica to be online", func() bool {
		limiter, err := newScriptLimiter(cfg)
		if err != nil {
			return false
		}
		client := limiter.(scriptLimiter).client
		defer client.Close()
		info, _ := client.Do(tb.Context(), client.B().Info().Section("replication").Build()).ToString()
		return strings.Contains(info, "state=online")
	})
	var configs []serviceConfig
	for _, cfg.HTTP = range addrs[2:] {
		configs = append(configs, cfg)
	}
	s := startServices(tb, thisProgram(tb), "durable", configs, customers)
	s.daemons = append(s.daemons, servers...)
	return s
}

func thisProgram(tb testing.TB) string {
	self, err := os.Executable()
	if err != nil {
		tb.Fatal(err)
	}
	return self
}

func startServices(tb testing.TB, program, name string, configs []serviceConfig, customers int) *services {
	s := &services{cluster: cluster{name: name}}
	for _, cfg := range configs {
		settings, _ := json.Marshal(cfg) // it has only strings and numbers
		s.http = append(s.http, cfg.HTTP)
		s.daemons = append(s.daemons, start(tb, program, []string{serviceVariable + "=" + string(settings)}))
	}
	for _, addr := range s.http {
		var client *rpc.Client
		var err error
		waitFor(tb, "an instance to listen", func() bool {
			client, err = rpc.DialHTTP("tcp", addr)
			return err == nil
		})
		tb.Cleanup(func() { client.Close() })
		waitFor(tb, "an instance to be ready", func() bool { return client.Call("Service.Ready", struct{}{}, nil) == nil })
		s.control = append(s.control, client)
	}
	for keys := range slices.Chunk(customerKeys(customers), 20_000) {
		batches := slices.Collect(slices.Chunk(keys, 1000))
		store := func(i int) error { return s.control[i%nodes].Call("Service.StoreKeys", batches[i], nil) }
		if err := inParallel(len(batches), store); err != nil {
			tb.Fatal(err)
		}
	}
	return s
}

// startPaidDaemons starts daemons with a secret and data directories, and imports the API keys.
func startPaidDaemons(tb testing.TB, program, policies string, customers int, flags ...string) *cluster {
	url, secret := startWebhook(tb)
	secretFile := filepath.Join(tb.TempDir(), "secret")
	if err := os.WriteFile(secretFile, []byte(secret), 0o600); err != nil {
		tb.Fatal(err)
	}
	c := startWithFlags(tb, program, nodes, policies, func(string) []string {
		return append([]string{
			"--secret-file", secretFile, "--data-dir", tb.TempDir(), "--auth-attribute", "api_key=Authorization",
			"--webhook-url", url, "--webhook-secret-file", secretFile,
		}, flags...)
	})
	var csv strings.Builder
	csv.WriteString("hash,user,tenant,tier\n")
	for _, k := range customerKeys(customers) {
		fmt.Fprintf(&csv, "%x,%s,%s,%s\n", k.Hash[:], k.User, k.Tenant, k.Tier)
	}
	c.importCSV(tb, "api-key", csv.String())
	return c
}

// importCSV runs the command that imports records of a kind.
func (c *cluster) importCSV(tb testing.TB, kind, csv string) {
	cmd := exec.Command(c.daemons[0].cmd.Path, kind, "import", "-", "--addr", c.http[0])
	cmd.Stdin = strings.NewReader(csv)
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%s import: %v\n%s", kind, err, out)
	}
}
