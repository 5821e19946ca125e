package ownership

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

const (
	// healAfter is how long members wait for a quorum in scenarios that heal.
	healAfter = 5 * sec
	// noticed is how long two may decide that hear each other again: each has to say so, and
	// messages are lost.
	noticed = sec
	// told is how long a quorum that is back may be unknown to others.
	told = 300 * ms
)

// together returns for how long two hosts can hear each other.
func (w *world) together(a, b *host) time.Duration {
	there, back := [2]string{a.id, b.id}, [2]string{b.id, a.id}
	if w.cut[there] || w.cut[back] {
		return 0
	}
	return w.now - max(a.awake, b.awake, w.healed[there], w.healed[back])
}

// watchHeals wants nobody to go on without a quorum who could hear one a moment ago.
func (o *oracle) watchHeals() {
	for _, h := range o.w.inOrder {
		if !h.alive || h.paused || !h.m.hasAuthority(h.time()) {
			h.idle = o.w.now
		}
		if h.paused { // a pause does not count as waiting
			h.ruled += ms
		}
	}
	for _, h := range o.w.inOrder {
		id := h.id
		if !h.alive || h.paused {
			continue
		}
		if n := h.m.counters.Heals; n != h.heals {
			o.heals++
			o.w.log("%s heals: %v, lineage %v", id, h.m.list.members, h.m.list.lineage)
			if silence := o.w.now - h.ruled; silence < healAfter*97/100-noticed {
				o.w.fail("%s goes on with %v after %v without a majority", id, h.m.list.members, silence)
			}
			for _, r := range o.w.hosts {
				if r.alive && !r.paused && r.m.Member() && r.m.list.lineage.id == h.m.list.lineage.parent && !h.m.list.Has(r.id) && o.w.together(h, r) > noticed {
					o.w.fail("%s goes on without %s, which it hears", id, r.id)
				}
			}
			h.heals = n
		}
		for _, id := range h.m.list.members {
			if r := o.w.hosts[id]; r != nil && r.alive && !r.paused && o.w.now-r.idle > told && r.m.list.lineage == h.m.list.lineage &&
				(r == h || o.w.together(h, r) > noticed) {
				h.ruled = o.w.now
			}
		}
	}
}

// isNew says that all have gone, and at most one is back, that knows nothing and has met nobody: it
// founds nothing, whatever the time.
func (w *world) isNew() bool {
	living := w.living()
	return len(living) == 0 || len(living) == 1 && w.hosts[living[0]].m.list.Empty() && w.hosts[living[0]].members == nil
}

// sides returns by how many lineages a partition is held.
func (w *world) sides(part int) int {
	var lineages []lineage
	for _, h := range w.inOrder {
		if h.alive && h.held[part] != nil && !slices.Contains(lineages, h.m.list.lineage) {
			lineages = append(lineages, h.m.list.lineage)
		}
	}
	return len(lineages)
}

// watchSides allows for one bucket more for each side of a cut, and only if it has lasted for as
// long as members wait.
func (o *oracle) watchSides(part int, deciders []*host) {
	sides := o.w.sides(part)
	closed := o.w.cfg.unreachable == "deny" // on all sides but one at most
	if n := sides - max(o.sides[part], 1); n > 0 {
		if !closed {
			o.allowed[part] += o.w.cfg.capacity * float64(n)
		}
		o.w.log("%d is held on %d sides, decided by %s", part, sides, describe(deciders, part))
	}
	if sides > 1 { // a bucket also fills while its side has no authority for a moment
		if !closed {
			o.allowed[part] += o.w.cfg.rate * fast * 0.001 * float64(sides-1)
		}
		o.sides[part], o.oneFrom[part] = max(sides, o.sides[part]), o.w.now
	} else if o.w.now-o.oneFrom[part] > noticed {
		o.sides[part] = 1
	}
	if len(deciders) < 2 {
		return
	}
	o.two++
	for i, a := range deciders {
		for _, b := range deciders[:i] {
			if a.m.list.lineage == b.m.list.lineage {
				o.w.fail("partition %d is decided by %s, of one lineage", part, describe([]*host{a, b}, part))
			}
			if o.w.together(a, b) == 0 {
				continue
			}
			key := [3]string{strconv.Itoa(part), a.id, b.id}
			was, ok := o.both[key]
			if !ok || was+o.lasted[key] < o.w.now-ms {
				was = o.w.now
				o.both[key] = was
			}
			o.lasted[key] = o.w.now - was
			o.overlap = max(o.overlap, o.lasted[key])
			if o.lasted[key] > noticed {
				o.w.fail("partition %d is decided by %s, which have heard each other for %v", part, describe([]*host{a, b}, part), o.lasted[key])
			}
		}
	}
}

func killed(w *world, r *rand.Rand, n, of int) (ids []string) {
	for _, i := range r.Perm(of)[:n] {
		w.crash(name(i))
		ids = append(ids, name(i))
	}
	return ids
}

func (w *world) replace(r *rand.Rand, n int) {
	for i := range n {
		w.after(span(r, 100, 2000), func() { w.start(name(101 + i)) })
	}
}

// healScenarios leave no quorum, for longer than members wait for one.
var healScenarios = []scenario{
	{name: "heals: a majority is replaced", heals: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(span(r, 1000, 1500), func() {
			killed(w, r, n/2+1, n)
			w.replace(r, n/2+1)
		})
		return 2*sec + healAfter
	}},
	{name: "heals: a majority is back late", heals: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(span(r, 1000, 1500), func() {
			for _, id := range killed(w, r, n/2+1, n) {
				w.after(healAfter+span(r, -1000, 5000), func() { w.restart(id) })
			}
		})
		return 7*sec + healAfter
	}},
	{name: "heals: two of five, then a third", heals: true, nodes: func(int) int { return 5 },
		plan: func(w *world, r *rand.Rand, n int) time.Duration {
			order := r.Perm(n)
			w.after(sec, func() { w.crash(name(order[0])); w.crash(name(order[1])) })
			w.after(sec+span(r, 0, 2500), func() { w.crash(name(order[2])); w.replace(r, r.IntN(4)) })
			return 4*sec + healAfter
		}},
	{name: "heals: all but one", heals: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() { killed(w, r, n-1, n); w.replace(r, r.IntN(3)) })
		return 2*sec + healAfter
	}},
	{name: "heals: the last one too", heals: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.cfg.join = 2 * sec
		order := r.Perm(n)
		w.after(sec, func() {
			for _, i := range order[1:] {
				w.crash(name(i))
			}
			w.replace(r, 2+r.IntN(2))
		})
		w.after(sec+span(r, 500, 5000), func() { w.crash(name(order[0])) })
		return 9*sec + healAfter
	}},
	{name: "heals: all ended, few are back", heals: true, mindful: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.cfg.join = 2 * sec
		w.after(sec, func() {
			ids := killed(w, r, n, n)
			w.oracle.forget()
			for _, id := range ids[:1+r.IntN(max(1, n/2))] {
				w.after(span(r, 10, 2000), func() { w.restart(id) })
			}
		})
		return 6*sec + healAfter
	}},
	{name: "heals: a cut 2 to 3", heals: true, nodes: func(int) int { return 5 }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() { w.splitFor(some(r, w.living(), 2), healAfter+span(r, -500, 6000)) })
		return 8*sec + healAfter
	}},
	{name: "heals: one cut off", heals: true, nodes: func(n int) int { return max(n, 4) }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() { w.splitFor(some(r, w.living(), 1), healAfter+span(r, -500, 6000)) })
		return 8*sec + healAfter
	}},
	{name: "heals: halves", heals: true, nodes: func(int) int { return 4 }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() { w.splitFor(some(r, w.living(), 2), healAfter+span(r, -500, 6000)) })
		return 8*sec + healAfter
	}},
	{name: "heals: each alone", heals: true, nodes: func(n int) int { return 3 }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() {
			for i := range n {
				for j := range i {
					w.both(name(i), name(j), true)
					w.after(healAfter+span(r, -500, 6000), func() { w.both(name(i), name(j), false) })
				}
			}
		})
		return 8*sec + healAfter
	}},
	{name: "heals: cut, and joined by others", heals: true, nodes: func(int) int { return 5 }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() {
			side := some(r, w.living(), 2)
			for i := range 3 {
				side[name(101+i)] = r.IntN(4) > 0
				w.after(span(r, 100, 8000), func() { w.start(name(101 + i)); w.split(side, true) })
			}
			w.split(side, true)
			w.after(healAfter+span(r, 8100, 9000), func() { w.split(side, false) })
		})
		return 11*sec + healAfter
	}},
	{name: "heals: all end while they are two", heals: true, mindful: true, nodes: func(int) int { return 5 }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() { w.split(some(r, w.living(), 2), true) })
		w.after(healAfter+4*sec, func() {
			killed(w, r, n, n)
			w.oracle.forget()
			for i := range n {
				w.after(span(r, 10, 500), func() { w.restart(name(i)) })
			}
			clear(w.cut)
		})
		return 8*sec + healAfter
	}},
	{name: "heals: cut one way", heals: true, nodes: func(n int) int { return max(n, 4) }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() {
			side := some(r, w.living(), 1+r.IntN(n-1))
			for _, from := range w.living() {
				for _, to := range w.living() {
					if side[from] && !side[to] {
						w.setWay(from, to, true)
						w.after(healAfter+8*sec, func() { w.setWay(from, to, false) })
					}
				}
			}
		})
		return 10*sec + healAfter
	}},
	{name: "heals: some ways are cut", heals: true, nodes: func(n int) int { return max(n, 4) }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() {
			for _, from := range w.living() {
				for _, to := range w.living() {
					if from != to && r.IntN(2) == 0 {
						w.setWay(from, to, true)
						w.after(healAfter+span(r, 0, 10000), func() { w.setWay(from, to, false) })
					}
				}
			}
		})
		return 12*sec + healAfter
	}},
	{name: "heals: links flap", heals: true, plan: planFlapping},
	{name: "heals: a majority sleeps", heals: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.after(sec, func() {
			for _, i := range r.Perm(n)[:n/2+1] {
				w.pause(name(i), healAfter+span(r, -500, 3000))
			}
		})
		return 5*sec + healAfter
	}},
	{name: "heals: messages are lost", heals: true, nodes: func(int) int { return 5 }, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		w.cfg.loss, w.cfg.late = 0.1, 0.05
		if r.IntN(2) == 0 {
			w.after(sec, func() { killed(w, r, 3, n); w.replace(r, 3) })
		} else {
			w.after(sec, func() { w.splitFor(some(r, w.living(), 2), healAfter+span(r, 500, 6000)) })
		}
		return 9*sec + healAfter
	}},
	{name: "heals: chaos", heals: true, plan: func(w *world, r *rand.Rand, n int) time.Duration {
		planChaos(w, r, n)
		w.after(7*sec, func() {
			if living := w.living(); len(living) > 1 {
				w.splitFor(some(r, living, 1+r.IntN(len(living)-1)), healAfter+span(r, 0, 6000))
			}
		})
		return 15*sec + healAfter
	}},
}

// planFlapping has ways come and go, for so long that some members have no quorum permanently, and
// others now and then.
func planFlapping(w *world, r *rand.Rand, n int) time.Duration {
	for i := range n {
		for j := range i {
			at := sec
			for cut := true; at < 20*sec; cut = !cut {
				w.after(at, func() { w.both(name(i), name(j), cut) })
				if cut {
					at += span(r, 100, 9000)
				} else {
					at += span(r, 50, 1500)
				}
			}
		}
	}
	w.after(20*sec, func() {
		for _, a := range slices.Clone(w.ids) {
			for _, b := range w.ids {
				if a != b {
					w.setWay(a, b, false)
				}
			}
		}
	})
	return 21 * sec
}
