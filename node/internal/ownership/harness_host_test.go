package ownership

import (
	"slices"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node/internal/base/slack"
)

// host is a node of the world: its machine, and one bucket for each partition.
type host struct {
	w                   *world
	id                  string
	m                   *Machine
	alive               bool
	paused              bool
	leaving             bool
	awake               time.Duration // since when
	ruled               time.Duration // when it, or somebody of its lineage whom it could hear, had authority last
	idle                time.Duration // when it had none last
	heals               uint64
	life                int      // rises when it dies, and when it comes back
	late                []func() // what arrived while paused
	drift               float64
	offset              time.Duration
	members             []string // as its disk has them
	lost                map[string]uint64
	cpu                 cpu
	restsUntil          bucket.Instant // its next Tick, while it rests
	invariants          invariantChecker
	staysQuick          bool
	isUnfinalized       bool     // it asks for no late acknowledgements
	frames              int      // how many it has sent; messages that leave together for one node share a frame
	losesNext           []string // the nodes to which its next frame is lost
	recorded, recording bool     // Roster.Extended on its disk; a write is in progress

	held, kept, staged map[int]*ledger
	tasks              map[int]int // numbers what is being done for a partition; a newer number ends it
	shares             map[int]*share
	debts              map[int][]debt
	debtSeq            int
	parked             map[int][]func()
}

// time is the host's clock, which runs faster or slower than true time.
func (h *host) time() bucket.Instant {
	return bucket.Instant(h.offset + time.Duration(float64(h.w.now)*(1+h.drift)))
}

// do does something at the host, when it is not paused, in this life of it.
func (h *host) do(life int, what func()) {
	if !h.alive || h.life != life {
		return
	}
	if h.paused {
		h.late = append(h.late, func() { h.do(life, what) })
		return
	}
	what()
}

func (h *host) resume() {
	h.w.log("%s goes on", h.id)
	h.paused, h.awake = false, h.w.now
	late := h.late
	h.late = nil
	for _, do := range late {
		do()
	}
}

func (h *host) after(d time.Duration, what func()) {
	life := h.life
	h.w.after(d, func() { h.do(life, what) })
}

// task does something later, unless something else was begun for the partition.
func (h *host) task(part int, d time.Duration, what func()) {
	number := h.tasks[part]
	h.after(d, func() {
		if h.tasks[part] == number {
			what()
		}
	})
}

// tick is what a node does all the time. Gossip sees whoever is up and not cut off.
func (h *host) tick() {
	var peers []Member
	for _, id := range h.w.ids {
		if o := h.w.hosts[id]; id != h.id && o.alive && !h.w.cut[[2]string{h.id, id}] && !h.w.blind[h.id] {
			peers = append(peers, o.m.self)
		}
	}
	h.reportLoad()
	h.writeRecord()
	if !h.isResting() || !slices.Equal(peers, h.m.peers) {
		if !h.isUnfinalized {
			h.m.AllowLateAcks()
		}
		h.m.Peers(h.time(), peers)
		h.m.Tick(h.time())
		h.restsUntil = 0
		if h.w.cfg.mayRest && h.m.Rest(h.time(), !h.staysQuick) {
			pause := bucket.Instant(slack.QuietPause)
			h.restsUntil = h.time() + pause - h.time()%pause - bucket.Instant(10*ms)
		}
	}
	h.flush()
	for part := range h.w.cfg.partitions {
		h.unpark(part)
		h.settle(part)
	}
	h.after(10*ms, h.tick)
}

// isResting reports whether a node would skip this tick.
func (h *host) isResting() bool {
	return h.time() < h.restsUntil && h.m.IsResting() && !h.m.HasWork(h.time())
}

// flush carries out what the machine wants. What it says travels as bytes, so that machines share
// nothing.
func (h *host) flush() {
	for {
		out := h.m.Take()
		h.checkInvariants(out)
		if out.Changed {
			h.restsUntil = 0
		}
		if h.w.cfg.summing {
			h.sum(out)
		}
		if len(out.Actions)+len(out.Send) == 0 {
			break
		}
		for _, a := range out.Actions {
			h.carryOut(a)
		}
		lost := h.countFrames(out.Send)
		for _, e := range out.Send {
			h.cpu.spend(h.w.now)
			if lost[e.To] {
				continue
			}
			b := Append(nil, e.Message)
			h.w.deliver(h, e.To, func(to *host) {
				msg, err := Decode(b)
				if err != nil {
					h.w.fail("%s can't read %T of %s: %v", to.id, e.Message, h.id, err)
					return
				}
				to.m.Receive(to.time(), h.id, msg)
				to.flush()
			})
		}
	}
}

// countFrames counts the frames that carry messages, and reports for each recipient whether its frame is lost.
func (h *host) countFrames(messages []Envelope) (lost map[string]bool) {
	if !h.w.cfg.mayRest {
		return nil
	}
	lost = make(map[string]bool)
	for _, e := range messages {
		lost[e.To] = slices.Contains(h.losesNext, e.To)
	}
	h.frames += len(lost)
	h.losesNext = slices.DeleteFunc(h.losesNext, func(id string) bool { return lost[id] })
	return lost
}

// save writes who the members are, as a node does twice a second.
func (h *host) save() {
	if h.m.Member() {
		h.members = h.m.list.Members()
	}
	if h.lost = h.m.Lost(); h.m.HasLeft() {
		h.members, h.lost = nil, nil
	}
	h.after(500*ms, h.save)
}
