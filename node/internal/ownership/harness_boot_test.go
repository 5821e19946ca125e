package ownership

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
)

// rank places by rendezvous: cheap, and it moves little.
func rank(part int, id string) uint64 {
	x := uint64(part)*0x9E3779B97F4A7C15 + 1
	for _, b := range []byte(id) {
		x = (x ^ uint64(b)) * 0x100000001b3
	}
	x ^= x >> 29
	x *= 0xBF58476D1CE4E5B9
	x ^= x >> 32
	return x
}

func placer(partitions int) func(ids []string) []uint16 {
	return func(ids []string) []uint16 {
		owners := make([]uint16, partitions)
		for part := range owners {
			for i := range ids {
				if rank(part, ids[i]) > rank(part, ids[owners[part]]) {
					owners[part] = uint16(i)
				}
			}
		}
		return owners
	}
}

func name(i int) string { return fmt.Sprintf("n%03d", i) }

// start starts a node that has never been there, or one that comes back.
func (w *world) start(id string) *host {
	w.boots++
	old := w.hosts[id]
	h := &host{
		w: w, id: id, alive: true, awake: w.now, ruled: w.now,
		held: make(map[int]*ledger), kept: make(map[int]*ledger), staged: make(map[int]*ledger), tasks: make(map[int]int),
		shares: make(map[int]*share), debts: make(map[int][]debt), parked: make(map[int][]func()),
	}
	if old != nil {
		h.life, h.drift, h.offset = old.life+1, old.drift, old.offset
		h.cpu.cost = old.cpu.cost
	} else {
		h.drift = w.cfg.drift * float64(1-2*w.rand.IntN(2))
		h.offset = time.Duration(w.rand.Int64N(int64(1000 * sec)))
		w.ids = append(w.ids, id)
		slices.Sort(w.ids)
	}
	hasDisk := w.cfg.disk && !slices.Contains(w.cfg.diskless, id)
	if old != nil && hasDisk {
		h.members, h.lost = old.members, old.lost
		h.recorded = old.recorded
	}
	w.hosts[id] = h
	w.orderHosts()
	h.m = New(Config{
		Self: Member{id, w.boots << 16}, Partitions: w.cfg.partitions, Place: placer(w.cfg.partitions),
		Alone: w.alone[id], Expect: w.cfg.expect, JoinTimeout: cmp.Or(w.cfg.join, 10*sec), Forget: w.cfg.forget,
		Removal: w.cfg.removal, Settle: w.cfg.settle, Heal: w.cfg.heal, Former: h.members, Lost: h.lost,
		Diskless: w.cfg.diskless,
	}, h.time())
	if hasDisk {
		h.m.UseDisk(len(h.members) > 0 && !h.recorded)
	}
	h.reportLoad()
	if w.cfg.thorough {
		h.m.noCache, h.m.voter.cache = true, nil
	}
	w.after(w.between(0, 10*ms), func() { h.do(h.life, h.tick) })
	w.after(w.between(0, 100*ms), func() { h.do(h.life, h.replicate) })
	w.after(w.between(0, 500*ms), func() { h.do(h.life, h.save) })
	w.log("%s starts as #%d", id, w.boots<<16)
	return h
}

// restart starts a node again that has crashed. With a disk it knows who the members were.
func (w *world) restart(id string) {
	if old := w.hosts[id]; old != nil && !old.alive {
		w.start(id)
	}
}

// boot makes a cluster of n at work.
func (w *world) boot(n int) {
	w.gather(n)
	w.work()
}

// gather makes a cluster of n whose members know each other and have placed everything.
func (w *world) gather(n int) {
	var hosts []*host
	var members []Member
	for i := range n {
		h := w.start(name(i))
		hosts = append(hosts, h)
		members = append(members, h.m.self)
	}
	list := NewList(members...)
	owners := placer(w.cfg.partitions)(list.members)
	for _, h := range hosts {
		m := h.m
		now := h.time()
		m.recovered = true
		m.startedAt -= bucket.Instant(10 * sec)
		m.setList(now-bucket.Instant(10*sec), list)
		for _, other := range members {
			m.heard[other.ID] = peerStatus{at: now, lastSeen: now, incarnation: other.Incarnation, state: Active, everHeard: true}
		}
		for part, owner := range owners {
			c := Claim{Epoch{1, members[owner].Incarnation}, members[owner].ID}
			if c.Owner == h.id {
				m.act(&TakeOver{Partition: part, Claim: c, Founding: true})
				m.claim(now, part, c, Founded)
			} else {
				m.setKnownClaim(&m.parts[part], c)
			}
		}
		h.flush()
	}
}

// work begins to watch, and to send checks.
func (w *world) work() {
	w.after(200*ms, w.oracle.watch)
	for part := range w.cfg.partitions {
		w.after(300*ms, func() { w.loadOn(part) })
	}
}

// loadOn sends checks of a partition to nodes that are ready, for ever.
func (w *world) loadOn(part int) {
	if w.cfg.load == 0 {
		return
	}
	if !w.stopLoad {
		var ready []*host
		for _, id := range w.ids {
			if h := w.hosts[id]; h.alive && !h.paused && !h.leaving && h.m.Member() {
				ready = append(ready, h)
			}
		}
		if len(ready) > 0 {
			ready[w.rand.IntN(len(ready))].check(part)
		}
	}
	w.after(time.Duration(w.rand.ExpFloat64()*1e9/(w.cfg.load*w.cfg.rate)), func() { w.loadOn(part) })
}
