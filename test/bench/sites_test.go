package bench

import (
	"crypto/rand"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

var appsDir = flag.String("apps", "", "a directory from apps/install, for BenchmarkOneRate (default: install into a temporary one)")

// A site is a service with one rate: its instances, and the daemons or the Redis that they ask.
type site struct {
	apps, servers cluster
	instances     []func(request string) error
}

func (s *site) all() *cluster {
	return &cluster{name: s.apps.name, daemons: slices.Concat(s.apps.daemons, s.servers.daemons)}
}

// newSites returns sites for Drossel, for Redis and without a limiter, and starts the Redis.
func newSites(b *testing.B) (drossel, redis, none *site) {
	server, addr := startRedisAt(b)
	redis = &site{apps: cluster{name: "redis"}, servers: cluster{daemons: []daemon{server}, redis: []string{addr}}}
	return &site{apps: cluster{name: "drossel"}}, redis, &site{apps: cluster{name: "none"}}
}

// add starts an instance. The command is followed by its address, the name of its limiter, and args.
func (s *site) add(b *testing.B, command, env []string, addr string, args ...string) {
	args = slices.Concat(command[1:], []string{addr, s.apps.name}, args)
	s.apps.daemons = append(s.apps.daemons, start(b, command[0], env, args...))
	s.apps.http = append(s.apps.http, addr)
}

// connect waits until the instances listen. Requests then fail unless a limiter has decided them.
func (s *site) connect(b *testing.B) *site {
	const connections = 16
	header := "X-Ratelimit-Remaining: "
	if s.apps.name == "none" {
		header = "Content-Length: "
	}
	for _, addr := range s.apps.http {
		s.instances = append(s.instances, dialAuth(b, addr, connections, header))
	}
	return s
}

// startGoSites starts services of internal/site. Those on Drossel form a cluster.
func startGoSites(b *testing.B, instances int) [3]*site {
	command := []string{build(b, ".", "./internal/site")}
	env := []string{"SITE_SECRET=" + rand.Text() + rand.Text()}
	drossel, redis, none := newSites(b)
	addrs := slices.Collect(slices.Chunk(freeAddrs(b, 4*instances), instances))
	gossip := addrs[3]
	for i := range instances {
		redis.add(b, command, nil, addrs[0][i], redis.servers.redis...)
		none.add(b, command, nil, addrs[1][i])
	}
	redis.connect(b)
	none.connect(b)
	for i := range instances {
		drossel.add(b, command, env, addrs[2][i], append([]string{gossip[i]}, gossip...)...)
	}
	for _, addr := range drossel.apps.http {
		waitFor(b, "an instance to have its part of the keys", func() bool {
			res, err := http.Get("http://" + addr + "/ready")
			return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
		})
	}
	return [3]*site{drossel.connect(b), redis, none}
}

// oneRate returns a policy file that limits each value of an attribute.
func oneRate(attribute string) string {
	return "{version: 1, policies: {api: {key: [" + attribute + "], limits: [{rate: 100/min}]}}}"
}

// twoLimits has the policies of the README.
const twoLimits = `
version: 1
policies:
  visitor: {when: {user: absent}, key: [ip], limits: [{rate: 30/min, burst: 10}]}
  user: {when: {user: present}, key: [user], limits: [{name: second, rate: 5/s, burst: 10}, {name: day, quota: 5000/day}]}
`

// A backend describes the daemons of a site. Without any, its apps count locally.
type backend struct {
	daemons  int
	hasDisks bool
}

// startDaemons starts the site's cluster.
func (s *site) startDaemons(b *testing.B, on backend, policies string, flags ...string) {
	secretFile := filepath.Join(b.TempDir(), "secret")
	if err := os.WriteFile(secretFile, []byte(rand.Text()+rand.Text()), 0o600); err != nil {
		b.Fatal(err)
	}
	allFlags := func(string) []string {
		all := append([]string{"--secret-file", secretFile}, flags...)
		if on.hasDisks {
			all = append(all, "--data-dir", b.TempDir())
		}
		return all
	}
	s.servers = *startWithFlags(b, build(b, "../..", "./cmd/drossel"), on.daemons, policies, allFlags)
}

// startApps starts instances of an app for each limiter. Each has one limit or two.
func startApps(b *testing.B, instances int, on backend, limits int, command ...string) [3]*site {
	drossel, redis, none := newSites(b)
	if on.daemons > 0 {
		drossel.startDaemons(b, on, map[int]string{1: oneRate("client"), 2: twoLimits}[limits])
	}
	env := []string{fmt.Sprint("SITE_LIMITS=", limits)}
	for addrs := range slices.Chunk(freeAddrs(b, 3*instances), 3) {
		drossel.add(b, command, env, addrs[0], drossel.servers.http...)
		redis.add(b, command, env, addrs[1], redis.servers.redis...)
		none.add(b, command, nil, addrs[2])
	}
	return [3]*site{drossel.connect(b), redis.connect(b), none.connect(b)}
}

// installedApp returns the path of a file in -apps. Without that flag, it first installs the apps.
func installedApp(b *testing.B, name string) string {
	if *appsDir == "" {
		wantOthers(b)
		dir, err := os.MkdirTemp("", "drossel-bench-")
		if err != nil {
			b.Fatal(err)
		}
		cleanups = append(cleanups, func() { os.RemoveAll(dir) })
		if out, err := exec.Command("apps/install", dir).CombinedOutput(); err != nil {
			b.Fatalf("apps/install: %v\n%s", err, out)
		}
		*appsDir = dir
	}
	return filepath.Join(*appsDir, name)
}
