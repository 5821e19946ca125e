package partition

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/node/internal/clock"
	"github.com/drossel-dev/drossel/node/internal/merge"
	"github.com/drossel-dev/drossel/node/ownership"
	"github.com/drossel-dev/drossel/transport"
)

// Manager holds the partitions of a node. Make it with New; where members may change, call EnableOwnership; then Run, and at the end Flush.
// The other methods are safe for concurrent use.
type Manager struct {
	cfg      Config
	log      *slog.Logger
	clock    Clock
	timer    *clock.Machine
	owned    *table.Table
	replicas *table.Table
	merger   *merge.Merger

	authority atomic.Int64 // this node may decide until then, by the timer
	outcast   atomic.Bool
	part      atomic.Bool // this node goes on with a part of the members only

	pending  pendingChecks
	writer   snapshotWriter
	disk     diskCache
	recovers chan struct{} // some partition waits for recovery
	unrest   clock.Wake    // the machine or a pending check needs every tick

	mu            sync.Mutex         // guards the machine and all fields below except life and tasks
	machine       *ownership.Machine // nil where members never change; set before Run
	partitions    []*state
	tables        tables
	incomingFrom  map[int]ownership.Claim // by partition: whose buckets the incoming table has
	partial       map[int]*partialReplica // by partition
	round         uint64                  // of replication
	succeeds      map[string][]int        // by node: the owned partitions whose successor it is in this round
	sending       map[string]bool         // nodes that are being sent replicas
	replicated    bool                    // the last round has found nothing to send, and the machine has rested since
	hadAuthority  bool                    // at any time
	fenced        bool                    // authority had run out at the last tick
	resting       bool                    // the machine has needed nothing but heartbeats since the last tick
	fences        uint64                  // how often it has run out
	warnings      warnings
	nextBlobError bucket.Instant // when to log again that buckets of another node are invalid

	life  context.Context // parent of the contexts of all tasks
	tasks sync.WaitGroup
	ended bool // no task may start any more
	Counters
}

// state is what the manager knows about one partition. It begins anew when the partition is taken over, received or handed off.
type state struct {
	cancel  context.CancelFunc // ends the task of the partition; nil if there is none
	open    bool               // this node may decide, if it has authority
	tracked bool               // the table notes which groups change
	changed changes
	// ledgerChanged is set if the ledger has changed since the last snapshot that the successor has confirmed.
	ledgerChanged bool
	// logSent says how much of the ledger's log the successor and the next owner have got.
	logSent struct{ replica, handoff merge.Cursor }

	replicating  bool           // a snapshot is on its way to the successor
	round        uint64         // the last round of replication that looked at the partition
	behind       bucket.Instant // when a change was first seen that the successor has not confirmed yet; 0 if there is none
	handoffBegan bucket.Instant

	recovery *recovery // nil unless the partition waits for what is on disk
}

// tickInterval is how often the machine is told the time, unless it rests.
const tickInterval = 10 * time.Millisecond

// New returns a manager for a node whose members never change.
func New(cfg Config) *Manager {
	e := &Manager{
		cfg: cfg, log: cfg.Logger, clock: cfg.Clock, timer: cfg.Timer, owned: cfg.Owned, replicas: cfg.Replicas,
		tables:   newTables(cfg),
		recovers: make(chan struct{}, 1),
		unrest:   make(clock.Wake, 1),
		writer:   snapshotWriter{complete: make([]bool, cfg.Partitions), logs: make([]merge.Cursor, cfg.Partitions)},
	}
	e.merger = e.newMerger()
	e.registerCalls(cfg.Mux)
	return e
}

// EnableOwnership creates the ownership machine. From then on this node decides only for partitions that it owns, and only while a majority
// of the members acknowledges it. Call it before the first message can arrive. ctx must be the context that Run gets later. If Run was not
// called, EnableOwnership may be called again and starts afresh.
func (e *Manager) EnableOwnership(ctx context.Context) {
	e.life = ctx
	e.partitions, e.incomingFrom = make([]*state, e.cfg.Partitions), make(map[int]ownership.Claim)
	e.partial, e.sending, e.succeeds = make(map[int]*partialReplica), make(map[string]bool), make(map[string][]int)
	former := e.formerMembers()
	e.machine = ownership.New(ownership.Config{
		Self: ownership.Member{ID: e.cfg.Name, Incarnation: e.cfg.Boot}, Partitions: e.cfg.Partitions, Place: e.cfg.Place,
		Expect: e.cfg.Expect, JoinTimeout: e.cfg.JoinTimeout, Forget: e.cfg.Forget, Heal: e.cfg.Heal, Settle: e.cfg.Settle,
		FailureTimeout: e.cfg.FailureTimeout, Former: former.Members, Lost: former.Lost, Apart: former.Apart,
		Zone: e.cfg.Zone, FormerZones: former.Zones,
	}, e.timer.Now())
	e.merger.Enable(e.machine)
	for part := range e.partitions {
		e.partitions[part] = new(state)
		e.owned.Close(part)
	}
}

// Run does the work of the manager until ctx ends. When it returns, all goroutines of the manager have ended. Where members never change and
// there is no disk it returns at once.
func (e *Manager) Run(ctx context.Context) {
	var loops sync.WaitGroup
	if e.machine != nil {
		loops.Go(func() { e.tick(ctx) })
		loops.Go(func() { e.replicate(ctx) })
		loops.Go(func() { e.merger.Run(ctx) })
		if e.cfg.Disk != nil {
			loops.Go(func() { e.recoverPartitions(ctx) })
		}
	}
	if e.cfg.Disk != nil {
		loops.Go(func() {
			clock.Poll(ctx, writeInterval, func() {
				e.write()
				e.disk.expire()
			})
		})
	}
	loops.Wait()
	e.mu.Lock()
	e.ended = true // messages may still arrive
	e.mu.Unlock()
	e.tasks.Wait()
}

// tick tells the machine the time until ctx ends.
func (e *Manager) tick(ctx context.Context) {
	last, round := time.Now(), 0
	clock.PollOrRest(ctx, tickInterval, e.unrest, func(rested bool) (rests bool) {
		if rested || round%10 == 0 {
			e.timer.WatchSleep()
		}
		round++
		before := last
		last = time.Now()
		e.step(func(now bucket.Instant) {
			if wasStopped(last.Round(0).Sub(before.Round(0)), last.Sub(before)) {
				e.machine.Doubt(now)
			}
			e.machine.Stalled(now, last.Sub(before)-tickPause(rested))
			if rested {
				e.machine.BeatBefore(now, clock.Rest)
			}
			e.machine.Tick(now)
			rests = e.machine.Rests(now)
			e.resting = rests
			e.watchAuthority(now)
			if e.warnings.isDue(now) {
				wait, sentence := e.waits(now)
				e.warnings.check(now, wait, sentence, e.log)
				e.watchVersions()
			}
			if now < e.machine.Authority() {
				e.pending.releaseWhere(func(part int) bool { return e.partitions[part].open })
			}
			e.pending.releaseStranded(func(part int) bool { return e.machine.Holds(part) || e.machine.Frozen(part) })
		})
		e.pending.expire(e.timer.Now())
		return rests && e.Parked() == 0
	})
}

// tickPause returns the longest time between two ticks of a process that runs.
func tickPause(rested bool) time.Duration {
	if rested {
		return clock.Rest
	}
	return tickInterval
}

// endRest has the next tick come at the usual interval.
func (e *Manager) endRest() { e.unrest.Send() }

// wasStopped reports whether the wall clock has advanced by much more than the monotonic clock. Then the machine was stopped, and its
// monotonic clock with it, or somebody has set the wall clock.
func wasStopped(wall, monotonic time.Duration) bool { return wall-monotonic > ownership.Fence(1)/2 }

// watchAuthority counts and logs how often this node has lost its authority.
func (e *Manager) watchAuthority(now bucket.Instant) {
	until := e.machine.Authority()
	e.hadAuthority = e.hadAuthority || now < until
	fenced := e.machine.Member() && e.hadAuthority && now >= until
	if fenced && !e.fenced {
		e.fences++
		e.log.Warn("no majority of the members acknowledges this node: until one does, it decides no checks itself, and on_unreachable decides "+
			"them; check the network between the members, and start those that are down", "list", e.machine.List().Members())
	}
	if !fenced && e.fenced {
		e.log.Info("a majority of the members acknowledges this node again")
	}
	e.fenced = fenced
	e.outcast.Store(now-until > 2*bucket.Instant(ownership.Fence(len(e.machine.List().Members()))))
}

// watchVersions tells the machine which of the connected nodes read lists of clusters that have gone on without a majority.
func (e *Manager) watchVersions() {
	for id := range e.cfg.Peers.IDs() {
		if e.cfg.Peers.Speaks(id, transport.MinVersion) { // else its version is not known yet
			e.machine.Reads(id, e.cfg.Peers.Speaks(id, transport.HealingVersion))
		}
	}
}

// step calls do with the manager locked, carries out what the machine then wants done with buckets, and sends its messages. Pending checks
// that can be answered now are answered after that, without the lock.
func (e *Manager) step(do func(now bucket.Instant)) {
	e.mu.Lock()
	now := e.timer.Now()
	do(now)
	out := e.machine.Take()
	changed := out.Changed
	for len(out.Acts) > 0 {
		for _, a := range out.Acts {
			e.apply(now, a)
		}
		more := e.machine.Take()
		changed = changed || more.Changed
		out.Send = append(out.Send, more.Send...)
		out.Acts = more.Acts
	}
	e.merger.Stepped()
	e.part.Store(e.machine.IsPart(now)) // before there is authority by a new list
	until := e.machine.Authority()
	if before := e.authority.Swap(int64(until)); now >= bucket.Instant(before) && now < until {
		e.pending.releaseAll() // they were waiting for authority
		e.cfg.Ready()
	}
	if e.resting && (changed || e.machine.HasWork(now)) {
		e.resting = false
		e.endRest()
	}
	e.replicated = e.replicated && e.resting && !changed
	if changed {
		e.cfg.Changed(now, e.machine)
	}
	e.cfg.Peers.Send(out.Send)
	released := e.pending.takeReleased()
	e.mu.Unlock()
	for _, c := range released {
		c.check.Decide()
	}
}

// Receive passes a message of another node's ownership machine to the machine of this node.
func (e *Manager) Receive(from string, m ownership.Message) {
	e.step(func(now bucket.Instant) { e.machine.Receive(now, from, m) })
}

// HasAuthority reports whether this node may decide for its open partitions. now is read from the timer.
func (e *Manager) HasAuthority(now bucket.Instant) bool {
	return now < bucket.Instant(e.authority.Load())
}

// Outcast reports whether this node has had no authority for two fences (ownership.Fence). Checks should not wait for it then.
func (e *Manager) Outcast() bool { return e.outcast.Load() }

// IsPart reports whether this node goes on with a part of the members only, so that others may decide as well (ownership.Machine.IsPart).
func (e *Manager) IsPart() bool { return e.part.Load() }

// IsLost reports whether the members have agreed that a process is gone.
func (e *Manager) IsLost(id string, boot uint64) (lost bool) {
	e.Read(func(now bucket.Instant, m *ownership.Machine) { lost = m.Lost()[id] >= boot && !m.Hears(now, id) })
	return lost
}

// TakeoverTime returns how long it takes at least to replace a failed owner among so many members.
func (e *Manager) TakeoverTime(members int) time.Duration { return ownership.Fence(members) }

// Step calls do with the machine locked, and carries out what the machine then wants. do must not call the Manager.
func (e *Manager) Step(do func(now bucket.Instant, m *ownership.Machine)) {
	e.step(func(now bucket.Instant) { do(now, e.machine) })
}

// Read calls do with the machine locked. do must not change the machine, nor call the Manager.
func (e *Manager) Read(do func(now bucket.Instant, m *ownership.Machine)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	do(e.timer.Now(), e.machine)
}
