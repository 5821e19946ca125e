package audit

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/logflood"
	"github.com/drossel-dev/drossel/transport/access"
)

// Config is what a Log needs of its node. All fields but Store are required.
type Config struct {
	Name   string // of the node
	Logger *slog.Logger
	Store  Store         // nil: records are in memory only
	Keep   time.Duration // how long they are kept
}

// Store keeps records on disk, those of each kind by themselves.
type Store interface {
	// KeepAudit adds records, and deletes those from before a time, and the oldest so that at most most remain.
	KeepAudit(kind string, records []Record, before time.Time, most int) error
	// Audit returns the first records after a time, oldest first; most is their number at most.
	Audit(kind string, after time.Time, most int) ([]Record, error)
	// ReplaceAudit replaces records by those of the same time.
	ReplaceAudit(kind string, records []Record) error
}

const (
	// maxOnDisk and maxInMemory are how many records there are of each kind. Most take 300 bytes.
	maxOnDisk   = 100_000
	maxInMemory = 10_000
	// MaxRead is how many records Read returns at most.
	MaxRead = 1000
	// cleanEvery is how often records are deleted whose time is over.
	cleanEvery = time.Hour
)

// Log has the records of a node. Make it with New. All methods are safe for concurrent use.
type Log struct {
	cfg Config

	mu      sync.Mutex
	last    time.Time           // no two records have the same time
	memory  map[string][]Record // by kind; with a Store only those that it could not keep
	failing bool
}

// New returns a Log that has the records of its Store.
func New(cfg Config) *Log { return &Log{cfg: cfg, memory: make(map[string][]Record)} }

// Add records changes that somebody has made with one call. They all have the same Action. It writes one line to the log of the node, without keys, so
// that nothing about a customer has to be removed from there.
func (l *Log) Add(who access.Who, records ...Record) {
	if len(records) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range records {
		r := &records[i]
		r.by(who)
		r.Node, r.Time = l.cfg.Name, l.next()
	}
	r := &records[0]
	l.cfg.Logger.InfoContext(logflood.Always(), "audit", "action", r.Action, "name", r.Name, "before", r.shown(r.Before), "after", r.shown(r.After), "policies", r.Policies, "outcome", r.Outcome,
		"via", r.Via, "token", r.Token, "from", r.From, "reason", r.shown(r.Reason), "changes", len(records))
	l.keep(r.kind(), records)
}

// shown is what the log says of a text. For limits of keys that is nothing: they may be thousands, and the reason may name a customer.
func (r *Record) shown(text string) string {
	if r.kind() == kindLimits {
		return ""
	}
	return text
}

// next returns the time of the next record. The caller holds mu.
func (l *Log) next() time.Time {
	now := time.Now().UTC().Round(0)
	if !now.After(l.last) {
		now = l.last.Add(1)
	}
	l.last = now
	return now
}

// keep writes records to disk, together with those that could not be written before. The caller holds mu.
func (l *Log) keep(kind string, records []Record) {
	oldest := time.Now().Add(-l.cfg.Keep)
	all := append(l.memory[kind], records...)
	if l.cfg.Store != nil {
		err := l.cfg.Store.KeepAudit(kind, all, oldest, maxOnDisk)
		if err == nil {
			l.memory[kind], l.failing = nil, false
			return
		}
		if !l.failing {
			l.cfg.Logger.Error("the record of who changed what could not be written: it is in memory until it can be, and lost if this node ends before; "+
				"check the free space and the health of the disk", "error", err)
		}
		l.failing = true
	}
	first := max(0, len(all)-maxInMemory)
	for first < len(all) && all[first].Time.Before(oldest) {
		first++
	}
	all = all[first:] // what is before is freed when append needs more room
	l.memory[kind] = all
}

// Read returns the first records after a time, oldest first; most is their number at most.
func (l *Log) Read(after time.Time, most int) (records []Record, err error) {
	if oldest := time.Now().Add(-l.cfg.Keep); after.Before(oldest) {
		after = oldest
	}
	most = min(most, MaxRead)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range kinds {
		if l.cfg.Store != nil {
			some, err := l.cfg.Store.Audit(kind, after, most)
			if err != nil {
				return nil, err
			}
			records = append(records, some...)
		}
		for _, r := range l.memory[kind] {
			if r.Time.After(after) {
				records = append(records, r)
			}
		}
	}
	slices.SortStableFunc(records, ByTime)
	return records[:min(len(records), most)], nil
}

// TakeOut returns the records that are in memory only, and has them no more: a node that ends gives them to another one.
func (l *Log) TakeOut() (records []Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range kinds {
		records = append(records, l.memory[kind]...)
		delete(l.memory, kind)
	}
	return records
}

// Take keeps records that another node had.
func (l *Log) Take(records []Record) {
	byKind := make(map[string][]Record)
	for _, r := range records {
		byKind[r.kind()] = append(byKind[r.kind()], r)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for kind, some := range byKind {
		some = append(some, l.memory[kind]...)
		slices.SortStableFunc(some, ByTime)
		l.memory[kind] = some
		l.keep(kind, nil)
	}
}

// Forget takes the keys out of the records that has accepts, and returns how many these are. With dry it only counts them.
func (l *Log) Forget(has func(*Record) bool, dry bool) (found int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	in := l.memory[kindLimits]
	for i := range in {
		if len(in[i].Key) == 0 || !has(&in[i]) {
			continue
		}
		if found++; !dry {
			in[i].forget()
		}
	}
	if l.cfg.Store == nil {
		return found, nil
	}
	for after := (time.Time{}); ; {
		some, err := l.cfg.Store.Audit(kindLimits, after, MaxRead)
		if err != nil || len(some) == 0 {
			return found, err
		}
		after = some[len(some)-1].Time
		some = slices.DeleteFunc(some, func(r Record) bool { return len(r.Key) == 0 || !has(&r) })
		if found += len(some); dry || len(some) == 0 {
			continue
		}
		for i := range some {
			some[i].forget()
		}
		if err := l.cfg.Store.ReplaceAudit(kindLimits, some); err != nil {
			return found, err
		}
	}
}

// ByTime compares two records by their time.
func ByTime(a, b Record) int { return a.Time.Compare(b.Time) }

// Run deletes records whose time is over, until ctx ends.
func (l *Log) Run(ctx context.Context) {
	ticks := time.NewTicker(cleanEvery)
	defer ticks.Stop()
	for {
		l.mu.Lock()
		for _, kind := range kinds {
			l.keep(kind, nil)
		}
		l.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
		}
	}
}
