package resp

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Refusal is an unsupported script or command that clients have sent. Refusals matter because
// many libraries fail open after such an error.
type Refusal struct {
	// What is "script SHA1", "command NAME", or "others" for everything that did not fit into the
	// list.
	What   string    `json:"what"`
	Reason string    `json:"reason"`
	Count  uint64    `json:"count"`
	Last   time.Time `json:"last"`
}

const (
	// maxRefusals is the maximum size of the list. When it is full, entries older than refusalTTL
	// are evicted.
	maxRefusals = 64
	refusalTTL  = time.Hour
)

// OperatorCommands returns the commands that operators, monitoring tools and replicas send. They
// are not supported, but are not recorded as refusals because no limit depends on them.
func OperatorCommands() []string {
	return strings.Fields("ACL BGREWRITEAOF BGSAVE CONFIG DBSIZE DEBUG LASTSAVE LATENCY MEMORY MODULE MONITOR " +
		"PSYNC REPLCONF REPLICAOF ROLE SAVE SLAVEOF SLOWLOG SYNC")
}

// loggable matches the refusals that are safe to show. Other text may be a secret meant for Redis.
var loggable = regexp.MustCompile(`^(script [0-9a-f]{40}|command [A-Z._]{1,24})$`)

type refusals struct {
	mu    sync.Mutex
	total uint64
	all   []Refusal
}

// add counts a refusal, and reports whether it is the first of its kind.
func (r *refusals) add(what, reason string) (first bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.total++
	now := time.Now()
	find := func() int { return slices.IndexFunc(r.all, func(f Refusal) bool { return f.What == what }) }
	if find() < 0 && len(r.all) >= maxRefusals {
		r.all = slices.DeleteFunc(r.all, func(f Refusal) bool { return now.Sub(f.Last) > refusalTTL })
		if len(r.all) >= maxRefusals {
			what, reason = "others", "there are too many to list"
		}
	}
	i := find()
	if first = i < 0; first {
		i, r.all = len(r.all), append(r.all, Refusal{What: what, Reason: reason})
	}
	r.all[i].Count++
	r.all[i].Last = now
	return first
}

// remove deletes an entry from the list, and reports whether it was present.
func (r *refusals) remove(what string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.all)
	r.all = slices.DeleteFunc(r.all, func(f Refusal) bool { return f.What == what })
	return len(r.all) < before
}

// Refusals returns the scripts and commands that the server has refused to authenticated clients,
// most frequent first, and the total number of such refusals.
func (s *Server) Refusals() (all []Refusal, total uint64) {
	s.refusals.mu.Lock()
	defer s.refusals.mu.Unlock()
	all = slices.Clone(s.refusals.all)
	slices.SortStableFunc(all, func(a, b Refusal) int { return cmp.Compare(b.Count, a.Count) })
	return all, s.refusals.total
}

// recordRefusal counts a refused script or command, and logs it the first time.
func (s *session) recordRefusal(kind, name, reason string) {
	if s.authenticate() != nil {
		return
	}
	what := kind + " " + name
	if !loggable.MatchString(what) {
		what = kind + " with a malformed name"
	}
	if log := s.server.cfg.Logger; s.server.refusals.add(what, reason) && log != nil {
		log.Warn("the Redis listener refuses a script or command, so its library may admit every request; "+
			"use a version that drossel redis scripts lists, or point this client at Redis",
			"what", what, "reason", reason, "client", s.caller.Address)
	}
}
