package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node/secret"
	"github.com/drossel-dev/drossel/test/authority"
	"github.com/drossel-dev/drossel/test/machine"
)

// TestPeerTLS: with a secret, and with nothing else, nodes encrypt what they say to each other. Without one they do not need to.
func TestPeerTLS(t *testing.T) {
	for name, secret := range map[string][]byte{"with a secret": []byte("0123456789abcdef"), "without": nil} {
		t.Run(name, func(t *testing.T) {
			nodes := realCluster(t, 2, func(i int, c *Config) {
				c.Secret = secret
				c.PeerTLS.Required = i == 1 && secret != nil
			})
			want := 0
			if secret != nil {
				want = 1
			}
			for _, n := range nodes {
				if s := n.Stats(); s.LinksEncrypted != want {
					t.Errorf("%s has %d encrypted connections, want %d", n.Name(), s.LinksEncrypted, want)
				}
			}
		})
	}
	if _, err := New(Config{PeerTLS: PeerTLS{Required: true}}); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "--secret-file") {
		t.Errorf("TLS without a secret: %v", err)
	}
}

// TestSetSecret: a node that runs goes on with the next step of its secret, and with nothing else.
func TestSetSecret(t *testing.T) {
	raw := []byte("0123456789abcdef")
	n := start(t, Config{Gossip: "127.0.0.1:0", Secret: raw})
	first, err := secret.Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	next, err := first.Add()
	if err != nil {
		t.Fatal(err)
	}
	if err := n.SetSecret(next.Text()); err != nil || n.Stats().SecretStep != 1 {
		t.Errorf("the next step: %v, step %d", err, n.Stats().SecretStep)
	}
	for _, wrong := range []string{"", "short", "fedcba9876543210", "drossel secrets 1\nidentity 00"} {
		if err := n.SetSecret([]byte(wrong)); err == nil || n.Stats().SecretStep != 1 {
			t.Errorf("%q: %v, step %d", wrong, err, n.Stats().SecretStep)
		}
	}
	if _, err := New(Config{Gossip: "127.0.0.1:0", Secret: next.Text()[:100]}); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("half a text: %v", err)
	}
}

// TestSecretIsAudited: the record of changes has each step by which the secret is replaced, with the file that has it, and no secret.
func TestSecretIsAudited(t *testing.T) {
	machine.Sweep(t)
	raw := []byte("0123456789abcdef")
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	n := start(t, Config{Name: "n1", Gossip: "127.0.0.1:0", Secret: raw, SecretFile: file})
	s, err := secret.Parse(raw)
	for i, step := range []func(secret.Set) (secret.Set, error){secret.Set.Add, secret.Set.Use, secret.Set.Remove} {
		if err == nil {
			s, err = step(s)
		}
		if err == nil {
			err = os.WriteFile(file, s.Text(), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		waitFor(t, "the next step", func() bool { return n.Stats().SecretStep == (i+1)%3 })
	}
	want := strings.ReplaceAll(`n1 secret.add done [file FILE   ] secret of the cluster [] []: one secret -> uses the old one, accepts the new one
n1 secret.use done [file FILE   ] secret of the cluster [] []: uses the old one, accepts the new one -> uses the new one, accepts the old one
n1 secret.remove done [file FILE   ] secret of the cluster [] []: uses the new one, accepts the old one -> one secret
`, "FILE", file)
	if got := audited(t, n); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

// certified are nodes with certificates of a user's authority.
type certified struct {
	nodes []*Node
	files []PeerTLS
}

// replace gives all nodes new certificates that end so long after now, and waits until those that run use them.
func (x *certified) replace(t *testing.T, by *authority.Authority, ends time.Duration, accepted ...*authority.Authority) {
	t.Helper()
	var roots []byte
	for _, a := range accepted {
		roots = append(roots, a.PEM...)
	}
	for _, f := range x.files {
		cert, key := by.Issue(t, time.Now().Add(ends))
		if err := errors.Join(os.WriteFile(f.CA, roots, 0o600), os.WriteFile(f.Cert, cert, 0o600), os.WriteFile(f.Key, key, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	want := time.Now().Add(ends)
	waitFor(t, "the files to be read", func() bool {
		return !slices.ContainsFunc(x.nodes, func(n *Node) bool { return n.Stats().PeerCertificateEnds.Sub(want).Abs() > time.Minute })
	})
}

// TestCertificatesAreReplaced replaces the authority of a cluster step by step, lets all certificates expire and renews them. A node that joins then
// is accepted. (The test of the same name in test/e2e has callers.)
func TestCertificatesAreReplaced(t *testing.T) {
	machine.Heavy(t)
	before, after := authority.New(t, "before"), authority.New(t, "after")
	x := new(certified)
	for range 4 {
		dir := t.TempDir()
		x.files = append(x.files, PeerTLS{
			Required: true, Cert: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key"), CA: filepath.Join(dir, "ca.crt"),
		})
	}
	x.replace(t, before, 10*time.Hour, before)
	configure := func(i int, c *Config) { c.Secret, c.PeerTLS = []byte("0123456789abcdef"), x.files[i] }
	x.nodes = realCluster(t, 3, configure)

	x.replace(t, before, 11*time.Hour, before, after)
	x.replace(t, after, 12*time.Hour, before, after)
	x.replace(t, after, 13*time.Hour, after)
	x.replace(t, after, -time.Hour, after)
	x.replace(t, after, 14*time.Hour, after)
	cfg := Config{Name: "n4", Gossip: "127.0.0.1:0", Join: []string{x.nodes[0].GossipAddr()}, Policies: policies(t), Deadline: 10 * time.Second}
	configure(3, &cfg)
	x.nodes = append(x.nodes, start(t, cfg))
	settled(t, x.nodes)
}

// BenchmarkPeerTLS compares forwarded checks with and without TLS between the nodes, in turns: one after the other, and many at once.
func BenchmarkPeerTLS(b *testing.B) {
	all := set(b, "policies: {api: {key: [user], consistency: direct, limits: [{rate: 1000000000/s}]}}")
	var handles [2]*Handle
	var keys [2]string
	for i, secret := range [][]byte{nil, []byte("0123456789abcdef")} {
		nodes := realCluster(b, 2, func(_ int, c *Config) { c.Policies, c.Secret = all, secret })
		waitFor(b, "each to own its half", func() bool { return nodes[1].Stats().OwnedPartitions >= nodes[1].cfg.Ring.Partitions/2 })
		keys[i] = keyOwnedBy(b, nodes[1], "away")
		h, err := nodes[0].Handle("api")
		if err != nil {
			b.Fatal(err)
		}
		handles[i] = h
	}
	for _, width := range []int{1, 256} {
		b.Run(map[int]string{1: "one", 256: "many"}[width], func(b *testing.B) {
			const round = 20
			var took [2]time.Duration
			for b.Loop() {
				for i, h := range handles {
					begun := time.Now()
					done := make(chan error, width)
					for range width {
						go func() {
							var err error
							for range round {
								d, wrong := h.Check(b.Context(), policy.Request{Key: keys[i]})
								if wrong != nil || d.Degraded || d.DecidedBy != policy.Owner {
									err = errors.Join(wrong, errors.New("not decided by the owner"))
								}
							}
							done <- err
						}()
					}
					for range width {
						if err := <-done; err != nil {
							b.Fatal(err)
						}
					}
					took[i] += time.Since(begun)
				}
			}
			checks := float64(b.N * round * width)
			b.ReportMetric(float64(took[0])/checks, "plain-ns/check")
			b.ReportMetric(float64(took[1])/checks, "tls-ns/check")
			b.ReportMetric(float64(took[1])/float64(took[0]), "tls/plain")
		})
	}
}
