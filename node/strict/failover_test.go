package strict_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/drossel-dev/drossel/bucket/redis"
	"github.com/drossel-dev/drossel/node/strict"
)

// A symbolic link to a socket behaves like a DNS name: only new connections follow a change.
func TestFailoverBehindOneAddress(t *testing.T) {
	for kind, commands := range map[string][]string{
		"readonly":   {"REPLICAOF %s %d"},
		"loading":    {"CONFIG SET replica-serve-stale-data no", "REPLICAOF %s %d"},
		"noreplicas": {"CONFIG SET min-replicas-to-write 1"},
	} {
		for _, noticedBy := range []string{"check", "inspection"} {
			t.Run(kind+" "+noticedBy, func(t *testing.T) {
				m := newMany(t)
				upstream := m.start(noDisk + "requirepass other\n") // replication from it never starts
				former, next := newServer(t).start(), newServer(t).start()
				next.admin()
				address := filepath.Join(former.dir, "a")
				point := func(to *server) {
					os.Remove(address)
					if err := os.Symlink(to.socket, address); err != nil {
						t.Fatal(err)
					}
				}
				admin := former.admin()
				point(former)
				c := open(t, "unix://"+address)
				for range 200 { // opens all multiplexed connections
					answered(t, c, 1, redis.Look, 0)
				}
				point(next)
				for _, command := range commands {
					if strings.Contains(command, "%") {
						command = fmt.Sprintf(command, m.host, upstream)
					}
					tell(t, admin, strings.Fields(command)...)
				}

				// A single failure, which does not open the circuit breaker, must be enough.
				if noticedBy == "inspection" {
					if i := c.Inspect(t.Context())[0]; !strings.Contains(i.Error, "a new connection works") {
						t.Fatalf("the stale connections are not reported: %+v", i)
					}
				} else if _, err := c.Ask(t.Context(), asked(1, redis.Take, 1)); err == nil {
					t.Fatal("the former master has decided")
				}
				within(t, "new connections", func() bool { return !c.IsStale() })
				for want := int64(9); want >= 0; want-- {
					if r, err := c.Ask(t.Context(), asked(1, redis.Take, 1)); err != nil || r.Decision.Remaining != want {
						t.Fatalf("%+v, %v, want %d remaining", r, err, want)
					}
				}
				if i := c.Inspect(t.Context())[0]; i.Error != "" {
					t.Errorf("after the failover: %+v", i)
				}
			})
		}
	}
}

func TestSentinelCredentials(t *testing.T) {
	m := newMany(t)
	master := m.start(noDisk)
	admin := m.admin(master)
	for _, command := range [][]string{rights(t), {"CONFIG", "SET", "requirepass", "secret"}} {
		if reply := admin(command...); reply != "OK" {
			t.Fatal(reply)
		}
	}
	const acl = " &* +sentinel|sentinels +sentinel|get-master-addr-by-name +subscribe +unsubscribe\nuser default off"
	for i, tt := range []struct{ config, url, failure string }{
		{"", "redis://:secret@%s/?master_set=main", ""},
		{"", "redis://limiter:secret@%s/2?master_set=main", ""},
		{"requirepass secret", "redis://:secret@%s?master_set=main", ""},
		{"requirepass secret", "redis://limiter:secret@%s?master_set=main", ""},
		{"user limiter on >secret" + acl, "redis://limiter:secret@%s?master_set=main", ""},
		{"requirepass a+b/c=", "redis://:secret@%s?master_set=main&sentinel_password=a+b/c=", ""},
		{"user s on >own" + acl, "redis://:secret@%s?master_set=main&sentinel_username=s&sentinel_password=own", ""},
		{"requirepass own", "redis://:secret@%s?master_set=main", "add &sentinel_password="},
		{"", "redis://limiter:secret@%s?master_set=misspelt", "No such master"},
	} {
		config := fmt.Sprintf("%s\nsentinel monitor main %s %d 9\nsentinel auth-pass main secret\n", tt.config, m.host, master)
		port := m.start(config, "--sentinel")
		url := fmt.Sprintf(tt.url, m.addr(port))
		c := open(t, url)
		within(t, "expected inspection of "+url, func() bool {
			got := c.Inspect(t.Context())[0].Error
			return strings.Contains(got, tt.failure) && (got == "") == (tt.failure == "")
		})
		if tt.failure == "" {
			if left := answered(t, c, uint64(i), redis.Take, 1).Decision.Remaining; left != 9 {
				t.Errorf("%s: %d remain, want 9", url, left)
			}
		}
		c.Close()
		m.kill(port)
	}
}

func TestInvalidURLsHidePasswords(t *testing.T) {
	for url, want := range map[string]string{
		"redis://user:secret":                                "%2C",
		"redis://a:1?sentinel_password=secret":               "need master_set",
		"redis://a:1?master_set=m&sentinel_password=%secret": "%25",
	} {
		_, err := strict.Open(strict.Config{URLs: []string{url}})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q", url, err, want)
		}
	}
}
