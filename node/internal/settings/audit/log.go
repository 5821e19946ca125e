package audit

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/drossel-dev/drossel/node/internal/base/clock"
	"github.com/drossel-dev/drossel/node/logflood"
	"github.com/drossel-dev/drossel/transport/access"
)

// Config configures a Log. All fields but Store are required.
type Config struct {
	Name   string // of the node
	Logger *slog.Logger
	Store  Store         // nil: records are in memory only
	Keep   time.Duration // retention period
}

// Store persists records, separately for each kind.
type Store interface {
	// KeepAudit adds records. It then deletes the records older than before, and the oldest in
	// excess of limit.
	KeepAudit(kind string, records []Record, before time.Time, limit int) error
	// Audit returns up to limit records after the given time, oldest first.
	Audit(kind string, after time.Time, limit int) ([]Record, error)
	// ReplaceAudit overwrites the stored records that have the same times as records.
	ReplaceAudit(kind string, records []Record) error
}

const (
	// maxOnDisk is high enough that only the retention period removes records from a Store.
	maxOnDisk = math.MaxInt32
	// maxInMemory bounds the records of each kind. A typical record takes 300 bytes.
	maxInMemory = 10_000
	// MaxRead is the maximum number of records that Read returns.
	MaxRead = 1000
	// expireInterval is how often expired records are deleted.
	expireInterval = time.Hour
)

// A Log holds the audit records of a node. Create it with New. It is safe for concurrent use.
type Log struct {
	cfg Config

	mu       sync.Mutex
	last     time.Time           // the latest record's time; times are unique
	memory   map[string][]Record // by kind; with a Store, only unpersisted records
	gaps     map[string]gap      // by kind, until they are persisted
	failing  bool
	deferred bool // see DeferWrites
}

// New returns a Log that includes the records in cfg.Store.
func New(cfg Config) *Log {
	return &Log{cfg: cfg, memory: make(map[string][]Record), gaps: make(map[string]gap)}
}

// Add records the changes that a caller has made with one request. They must have the same Action.
// Add also writes one line to the node's log. That line omits keys, so that the log contains no
// customer data to erase.
func (l *Log) Add(who access.Who, records ...Record) {
	if len(records) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range records {
		r := &records[i]
		r.setAuthor(who)
		r.bulk = len(records) >= bulkSize
		r.Node, r.Time = l.cfg.Name, l.nextTime()
	}
	r := &records[0]
	l.cfg.Logger.InfoContext(logflood.Always(), "audit", "action", r.Action, "name", r.Name,
		"before", r.loggable(r.Before), "after", r.loggable(r.After), "policies", r.Policies, "outcome", r.Outcome,
		"via", r.Via, "token", r.Token, "from", r.From, "reason", r.loggable(r.Reason), "changes", len(records))
	l.persist(r.kind(), records)
}

// loggable returns text, or "" for changes that concern a single key: there may be thousands, and
// the reason may name a customer.
func (r *Record) loggable(text string) string {
	if r.kind() != kindOther {
		return ""
	}
	return text
}

// nextTime returns a unique time for the next record. The caller holds mu.
func (l *Log) nextTime() time.Time {
	now := time.Now().UTC().Round(0)
	if !now.After(l.last) {
		now = l.last.Add(1)
	}
	l.last = now
	return now
}

// persist writes records to disk, together with those that could not be written earlier. If there
// is no Store or the write fails, it keeps them in memory. The caller holds mu.
func (l *Log) persist(kind string, records []Record) {
	oldest := time.Now().Add(-l.cfg.Keep)
	all := append(l.memory[kind], records...)
	l.memory[kind] = all
	if l.cfg.Store != nil && !l.deferred {
		err := l.cfg.Store.KeepAudit(kind, l.unsaved(kind), oldest, maxOnDisk)
		if err == nil {
			l.memory[kind], l.failing = nil, false
			delete(l.gaps, kind)
			return
		}
		if !l.failing {
			l.cfg.Logger.Error("cannot persist audit records: they stay in memory, and are lost if this node stops; "+
				"check the free space and the health of the disk", "error", err)
		}
		l.failing = true
	}
	first := 0
	for first < len(all) && all[first].Time.Before(oldest) {
		first++
	}
	all = all[first:] // the dropped prefix is freed when append reallocates
	l.memory[kind] = l.evict(kind, all)
}

// Read returns up to limit records after the given time, oldest first.
func (l *Log) Read(after time.Time, limit int) (records []Record, err error) {
	if oldest := time.Now().Add(-l.cfg.Keep); after.Before(oldest) {
		after = oldest
	}
	limit = min(limit, MaxRead)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range kinds {
		if l.cfg.Store != nil {
			batch, err := l.cfg.Store.Audit(kind, after, limit)
			if err != nil {
				return nil, err
			}
			records = append(records, batch...)
		}
		for _, r := range l.unsaved(kind) {
			if r.Time.After(after) {
				records = append(records, r)
			}
		}
	}
	slices.SortStableFunc(records, ByTime)
	return records[:min(len(records), limit)], nil
}

// Drain removes and returns the records that are only in memory, so that a leaving node can hand
// them to a peer.
func (l *Log) Drain() (records []Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, kind := range kinds {
		records = append(records, l.unsaved(kind)...)
		delete(l.gaps, kind)
		delete(l.memory, kind)
	}
	return records
}

// Import adds records that another node has handed over.
func (l *Log) Import(records []Record) {
	byKind := make(map[string][]Record)
	for _, r := range records {
		byKind[r.kind()] = append(byKind[r.kind()], r)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for kind, batch := range byKind {
		batch = append(batch, l.memory[kind]...)
		slices.SortStableFunc(batch, ByTime)
		l.memory[kind] = batch
		l.persist(kind, nil)
	}
}

// Forget erases the keys from the matching records, and returns how many match. With dryRun, it
// only counts them.
func (l *Log) Forget(match func(*Record) bool, dryRun bool) (found int, err error) {
	for _, kind := range []string{kindLimits, kindResets} {
		n, err := l.forget(kind, match, dryRun)
		found += n
		if err != nil {
			return found, err
		}
	}
	return found, nil
}

// forget is Forget for one kind of record. It searches the disk without the lock, because that may
// take seconds.
func (l *Log) forget(kind string, match func(*Record) bool, dryRun bool) (found int, err error) {
	l.mu.Lock()
	records := l.memory[kind]
	for i := range records {
		if len(records[i].Key) == 0 || !match(&records[i]) {
			continue
		}
		found++
		if !dryRun {
			records[i].forget()
		}
	}
	l.mu.Unlock()
	if l.cfg.Store == nil {
		return found, nil
	}
	for after := (time.Time{}); ; {
		batch, err := l.cfg.Store.Audit(kind, after, MaxRead)
		if err != nil || len(batch) == 0 {
			return found, err
		}
		after = batch[len(batch)-1].Time
		batch = slices.DeleteFunc(batch, func(r Record) bool { return len(r.Key) == 0 || !match(&r) })
		found += len(batch)
		if dryRun || len(batch) == 0 {
			continue
		}
		for i := range batch {
			batch[i].forget()
		}
		if err := l.cfg.Store.ReplaceAudit(kind, batch); err != nil {
			return found, err
		}
	}
}

// ByTime compares two records by their time.
func ByTime(a, b Record) int { return a.Time.Compare(b.Time) }

// DeferWrites keeps new records in memory until Run starts. Call it before any other method.
func (l *Log) DeferWrites() { l.deferred = true }

// Run deletes expired records until ctx ends.
func (l *Log) Run(ctx context.Context) {
	ticker := clock.NewTicker(expireInterval)
	defer ticker.Stop()
	for {
		l.mu.Lock()
		l.deferred = false
		for _, kind := range kinds {
			l.persist(kind, nil)
		}
		l.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			ticker.Next()
		}
	}
}
