package ownership

import (
	"cmp"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/drossel-dev/drossel/test/machine"
)

// TestBusyHistories mixes lag, wrong estimates of it, restarts, list changes and
// partitions. No partition may have two deciders, and each must have one in the end.
func TestBusyHistories(t *testing.T) { playHistories(t, playBusyHistory) }

// TestPartialCutHistories is like TestBusyHistories, but only some voters know of the long lease of
// a member that is cut off, and the links between the others fail in one direction.
func TestPartialCutHistories(t *testing.T) { playHistories(t, playPartialCuts) }

// TestQuietHistories injects faults just as a quiet period begins, within it, and while its leases
// run out.
func TestQuietHistories(t *testing.T) { playHistories(t, playQuietHistory) }

func playHistories(t *testing.T, play func(*world, *rand.Rand)) {
	for i := range uint64(cmp.Or(*runsFlag, machine.Trim(1, machine.Seeds(3, 10, 1000)))) {
		cfg := flagged(*seedFlag + i)
		cfg.load = 0
		cfg.tracing = *traceFlag
		w := newWorld(cfg)
		play(w, rand.New(rand.NewPCG(cfg.seed, 2)))
		w.heal()
		for _, h := range w.hosts {
			h.cpu.lag = 0
			h.cpu.reported = 0
		}
		if !w.runUntil(60*sec, func() bool { return w.unsettled() == "" }) && !w.hopeless() {
			w.fail("not settled: %s", w.unsettled())
		}
		if w.wrong == "" {
			continue
		}
		t.Errorf("%s\nseed %d: %s", strings.Join(w.trace, "\n"), cfg.seed, w.wrong)
		if *firstFlag {
			return
		}
	}
}

func playBusyHistory(w *world, r *rand.Rand) {
	n := 3 + r.IntN(3)
	w.cfg.join = time.Hour // a second founding would be a second cluster
	w.boot(n)
	next := 100
	restart := func(id string) { w.restartAfter(id, span(r, 5, 1000)) }
	join := func() {
		next++
		w.start(name(next)).cpu.cost = ms / 10
	}
	for _, h := range w.hosts {
		h.cpu.cost = ms / 10
	}
	for range 6 + r.IntN(8) {
		w.run(w.now + span(r, 600, 2500))
		living := w.living()
		if len(living) == 0 {
			continue
		}
		id := pick(r, living)
		switch r.IntN(8) {
		case 0:
			w.setLag(span(r, 0, 800))
		case 1:
			w.hosts[id].cpu.lag = span(r, 0, 2000)
		case 2:
			restart(id)
		case 3:
			join()
		case 4:
			if len(living) > 3 {
				w.leave(id)
			}
		case 5:
			w.pause(id, span(r, 100, 3000))
		default: // a member is cut off with a long lease, and its voters restart or are outnumbered
			w.hosts[id].cpu.reported = span(r, 100, 1500)
			w.run(w.now + span(r, 5, 300))
			restarts := r.IntN(2) == 0
			for _, other := range except(living, id) {
				if restarts {
					restart(other)
				} else if next < 106 {
					join()
				}
			}
			w.splitFor(only(id), span(r, 2000, 10000))
		}
	}
	w.run(w.now + 10*sec)
}

func playPartialCuts(w *world, r *rand.Rand) {
	const joiners = 4
	w.cfg.join = time.Hour // a second founding would be a second cluster
	w.cfg.removal = Removal(r.IntN(3))
	w.boot(3 + r.IntN(3))
	w.run(span(r, 600, 2000))

	// The holder gets a long lease from a bare quorum, and then loses contact.
	holder := pick(r, w.living())
	others := except(w.living(), holder)
	r.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	voters := others[:len(w.living())/2]
	for _, id := range others[len(voters):] {
		w.both(holder, id, true)
	}
	for i := range joiners {
		w.both(holder, name(100+i), true)
	}
	w.hosts[holder].cpu.reported = span(r, 400, 1400)
	w.run(w.now + span(r, 50, 300))
	if r.IntN(3) == 0 { // its later heartbeats ask for less
		w.hosts[holder].cpu.reported = 0
		w.run(w.now + span(r, 0, 3000))
	}
	if r.IntN(6) > 0 {
		w.split(only(holder), true)
	}

	joined := 0
	faults := []func(id string){
		func(string) { w.restartAfter(pick(r, voters), span(r, 0, 100)) },
		func(id string) { w.oneWayFor(id, pick(r, others), span(r, 500, 1500)) },
		func(string) {
			if joined < joiners {
				w.start(name(100 + joined))
				joined++
			}
		},
		func(id string) { w.restartAfter(id, span(r, 0, 400)) },
		func(id string) { w.hosts[id].cpu.lag = pick(r, []time.Duration{0, 50 * ms, 200 * ms}) },
		func(id string) { w.pause(id, span(r, 100, 1500)) },
		func(id string) {
			if len(others) > 2 {
				w.leave(id)
			}
		},
	}
	inject := func(fault func(string)) {
		if others = except(w.living(), holder); len(others) > 0 {
			fault(pick(r, others))
		}
	}
	// The first takeover and the first list changes meet restarts and broken links.
	for range 2 + r.IntN(5) {
		inject(pick(r, faults[:3]))
		w.run(w.now + span(r, 0, 250))
	}
	// Each history prefers one kind of fault, because some races need it several times.
	preferred := pick(r, faults)
	faults = append(faults, preferred, preferred, preferred)
	for end := w.now + 10*sec; w.now < end; inject(pick(r, faults)) {
		w.run(w.now + span(r, 200, 1200))
	}
	w.run(w.now + 4*sec)
}

func playQuietHistory(w *world, r *rand.Rand) {
	w.cfg.mayRest = true
	w.cfg.disk = false
	w.cfg.join = time.Hour // a second founding would be a second cluster
	w.cfg.forget = 10 * sec
	w.cfg.removal = Removal(r.IntN(3))
	network := w.cfg
	w.boot(3 + r.IntN(3))
	if h := w.hosts[name(0)]; w.cfg.seed%3 == 0 { // it has not learned of the cluster version yet
		h.isUnfinalized, h.m.lateAcks.isAllowed = true, false
	}
	next := 100
	join := func(string) {
		next++
		w.start(name(next))
	}
	faults := []func(id string){
		join,
		func(id string) { w.restartAfter(id, span(r, 0, 1000)) },
		func(id string) { w.pause(id, span(r, 100, 5000)) },
		func(id string) { w.oneWayFor(id, pick(r, w.living()), span(r, 500, 5000)) },
		func(id string) { w.hosts[id].cpu.lag = span(r, 50, 500) },
		func(id string) { w.hosts[id].staysQuick = true },
		func(id string) {
			if len(w.living()) > 3 {
				w.leave(id)
			}
		},
		func(id string) { // it is cut off with a quiet lease, and its voters restart or are outnumbered
			restarts := r.IntN(2) == 0
			for _, other := range except(w.living(), id) {
				if restarts {
					w.restartAfter(other, span(r, 0, 300))
				} else if next < 105 {
					join(id)
				}
			}
			w.splitFor(only(id), span(r, 2000, 6000))
		},
	}
	for episode := range 3 {
		w.heal()
		for _, h := range w.hosts {
			h.cpu.lag = 0
			h.staysQuick = false
		}
		if !w.runUntil(90*sec, func() bool { return w.countHosts(hasQuietLease) > 0 }) {
			if episode == 0 || !w.hopeless() {
				w.fail("the cluster does not become quiet: %s", w.unsettled())
			}
			return
		}
		w.cfg.loss, w.cfg.twice, w.cfg.late = network.loss, network.twice, network.late
		w.run(w.now + span(r, 0, pick(r, []int{20, 200, 3000})))
		for range 1 + r.IntN(3) { // the first fault ends the quiet period
			if living := w.living(); len(living) > 0 {
				pick(r, faults)(pick(r, living))
			}
			w.run(w.now + span(r, 0, pick(r, []int{50, 3500})))
		}
		w.run(w.now + 7*sec)
	}
}
