package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/test/machine"
)

// What a listed address without Drossel does.
var (
	errClosedPort   = os.NewSyscallError("connect", syscall.ECONNREFUSED)
	errSilent       = os.ErrDeadlineExceeded
	errOtherProgram = errors.New("another program")
)

func withoutExpect(c *node.Config) { c.Expect = 0 }

// addDead adds a pod without a process.
func (d *deployment) addDead(how error) *pod {
	d.podsMu.Lock()
	defer d.podsMu.Unlock()
	d.dials = true
	p := d.addPodLocked(nil)
	p.dead = how
	return p
}

// startApart starts an instance that reaches no other.
func (d *deployment) startApart() *pod {
	p := d.create(withoutExpect, time.Second)
	d.partition(p)
	d.pending.Wait()
	return p
}

func (m dnsMembership) Join(ctx context.Context) (int, error) {
	others, err := m.membership.Join(ctx)
	listed, _ := m.Listing(ctx)
	m.d.podsMu.Lock()
	defer m.d.podsMu.Unlock()
	if !m.d.dials {
		return others, err
	}
	if len(listed) == 0 {
		return 0, &net.DNSError{IsNotFound: true}
	}
	var errs []error
	for _, p := range m.d.pods {
		if !m.lists(p) || listed[p.addr] != "" {
			continue
		}
		failure := &net.OpError{Op: "dial", Addr: net.TCPAddrFromAddrPort(p.addr), Err: p.dead}
		if m.d.areApart(m.pod, p) || !p.deleted.IsZero() {
			failure.Err = errSilent
		} else if p.dead == nil { // its process has not started yet
			failure.Err = errClosedPort
		}
		errs = append(errs, failure)
	}
	return others, errors.Join(errs...)
}

func TestLifeFoundsBesideClosedPorts(t *testing.T) {
	for name, n := range map[string]int{"alone": 1, "three at once": 3} {
		life(t, name, func(t *testing.T, d *deployment) {
			d.dns.cache = time.Second
			d.addDead(errClosedPort)
			began := time.Now()
			pods := d.scaleUp(n, withoutExpect)
			if took := time.Since(began) - d.dns.staleness(); took > 3*time.Second {
				t.Errorf("the instances started %v after DNS had listed them", took)
			}
			keys := d.freshKeys("daily")
			bursts := 0
			for _, p := range pods {
				admitted, degraded := d.probe(p, keys, 10)
				bursts += admitted
				if err := d.get(p.name).Ready(); err != nil || degraded > 0 {
					t.Errorf("%s: %v, and %d fallbacks", p.name, err, degraded)
				}
			}
			if bursts != len(keys) {
				t.Errorf("%d bursts of %d keys are admitted", bursts, len(keys))
			}
		})
	}
}

func TestLifeServesWithoutCluster(t *testing.T) {
	machine.Sweep(t)
	for name, how := range map[string]error{"silent": errSilent, "another program": errOtherProgram} {
		life(t, name, func(t *testing.T, d *deployment) {
			dead := d.addDead(how)
			p := d.scaleUp(1, withoutExpect)[0]
			n := d.get(p.name)
			time.Sleep(guideJoinTimeout + 5*time.Second - time.Since(p.created))
			synctest.Wait()
			if err := n.Ready(); err != nil || !n.Stats().Detached {
				t.Fatalf("readiness: %v; detached: %v", err, n.Stats().Detached)
			}
			keys := d.freshKeys("daily")
			half, _ := d.probe(p, keys, 5)
			more, _ := d.probe(p, keys, 1)
			closed, _ := d.probe(p, d.freshKeys("closed"), 1)
			if half != len(keys) || more != 0 || closed != 0 {
				t.Errorf("%d keys get half of their limit, %d more, and %d that fail closed are admitted", half, more, closed)
			}
			override := []policy.KeyLimits{{Policy: "daily", Parts: []string{"ann"}, Text: "unlimited"}}
			if err := n.SetLimits(t.Context(), override)[0].Err; !errors.Is(err, policy.ErrUnavailable) {
				t.Errorf("a change of settings: %v", err)
			}

			d.podsMu.Lock()
			dead.deleted = time.Now()
			d.podsMu.Unlock()
			time.Sleep(d.dns.staleness() + 10*time.Second)
			tooMany, _ := d.probe(p, keys, 6)
			rest, degraded := d.probe(p, keys, 5)
			if tooMany != 0 || rest != len(keys) || degraded != 0 || n.Stats().Detached {
				t.Errorf("after founding, %d keys have lost usage, %d get the rest, %d by fallback", tooMany, rest, degraded)
			}
		})
	}
}

// TestLifeDeadAddresses lists dead addresses beside a fleet under load, and starts instances behind network
// partitions. The oracle allows no second decider.
func TestLifeDeadAddresses(t *testing.T) {
	machine.Heavy(t)
	life(t, "random", func(t *testing.T, d *deployment) {
		r := rand.New(rand.NewPCG(d.dice.Uint64(), 23))
		d.addDead(errClosedPort)
		d.launch(2+r.IntN(3), withoutExpect)
		d.addDead([]error{errClosedPort, errSilent, errOtherProgram}[r.IntN(3)])
		time.Sleep(time.Duration(r.IntN(10_000)) * ms)
		apart := d.startApart()
		time.Sleep(4 * time.Second)
		closed, _ := d.probe(apart, d.freshKeys("closed"), 1)
		if err := d.get(apart.name).Ready(); err != nil || closed > 0 || d.ownersDecide(apart) {
			t.Errorf("behind the partition: readiness %v, and %d keys that fail closed are admitted", err, closed)
		}
		d.partition()
		d.converge(15 * time.Second)
		d.mustRoll(d.running(), rollout{to: withoutExpect, surge: 1 + r.IntN(2), stop: d.terminate})
		d.finishLossless(true)
	})
}
