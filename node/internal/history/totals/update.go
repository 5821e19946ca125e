package totals

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"slices"
	"time"
)

// A Batch holds the usage of one interval, by day.
type Batch map[string]*change

type change struct {
	rows     map[string]Amounts // by keyOf
	policies []string
	gaps     []Gap
}

func (b Batch) on(day string) *change {
	if b[day] == nil {
		b[day] = &change{rows: make(map[string]Amounts)}
	}
	return b[day]
}

// Add adds the value of one event.
func (b Batch) Add(at time.Time, policy, subject, model, unit, value string) {
	c, key := b.on(Day(at)), keyOf(policy, subject, model)
	if c.rows[key] == nil {
		c.rows[key] = make(Amounts)
		c.policies = union(c.policies, policy)
	}
	if err := c.rows[key].Add(unit, value); err != nil {
		b.AddGap(at, policy, "a usage event is invalid")
	}
}

// AddGap records that usage of a policy, or of all if it is empty, is missing on one day.
func (b Batch) AddGap(at time.Time, policy, reason string) {
	day := Day(at)
	c := b.on(day)
	c.gaps = union(c.gaps, Gap{Policy: policy, Reason: reason, From: day, Until: NextDay(day)})
}

// Add adds an interval, unless it has been added before. The intervals of a stream are numbered from
// 1, and must be added in order. A day that cannot be written becomes incomplete. Add modifies b.
func (s *Store) Add(stream string, interval uint64, b Batch) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	var errs []error
	for day, c := range b {
		sh := s.own(idOf(day, stream))
		if sh.Applied >= interval {
			continue
		}
		sh.Applied = interval
		sh.Policies = union(sh.Policies, c.policies...)
		sh.Gaps = union(sh.Gaps, c.gaps...)
		if err := s.update(sh, c.rows); err != nil {
			// An empty file fits on a full disk, and reads as a lost shard after a restart.
			lost := Shard{Header: Header{ID: sh.ID + "-unwritten", Node: s.node, Lost: "the history could not be written"}}
			s.set(lost)
			s.urgent.Store(true)
			errs = append(errs, err, os.WriteFile(s.path(lost), nil, 0o600))
		}
	}
	return errors.Join(errs...)
}

// own returns a shard for update, which need not exist yet.
func (s *Store) own(id ID) Shard {
	if sh, ok := s.get(id); ok {
		return sh
	}
	return Shard{Header{ID: id}, true}
}

// update writes the next version of a shard, with rows added. s.writeMu must be held.
func (s *Store) update(sh Shard, rows map[string]Amounts) error {
	body, err := s.salvage(&sh)
	if err == nil {
		body, err = merge(body, rows)
	}
	if err != nil {
		return err
	}
	sh.Node = cmp.Or(sh.Node, s.node)
	sh.Gaps = union(sh.Gaps, s.unsaved...)
	sh.Version++
	sh.Written = time.Now().UTC().Truncate(time.Second)
	if err := s.write(sh, body); err != nil {
		return err
	}
	s.unsaved = nil
	if sh.Final || sh.Version == 1 {
		s.urgent.Store(true)
	}
	return nil
}

// NoteBypass records that usage since the last own shard may have bypassed the store. It writes nothing
// yet, so that a node that fails to start leaves its directory unchanged.
func (s *Store) NoteBypass() {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	until := NextDay(Day(time.Now()))
	s.unsaved = []Gap{{Reason: "it ran without history", From: s.lastOwnDay(until), Until: until}}
}

// HasUnsavedBypass reports whether the gap from NoteBypass is only in memory.
func (s *Store) HasUnsavedBypass() bool {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.unsaved != nil
}

// Attend records that this node runs today, which other members it sees, and any gaps. The days on
// which it did not run get empty shards, which prove that it has no usage on them.
func (s *Store) Attend(node string, members []string, schemes []Scheme, gaps ...Gap) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.node = node
	today := Day(time.Now())
	old := s.own(idOf(today, s.cfg.Stream))
	sh := old
	sh.Members = union(sh.Members, members...)
	sh.Schemes = union(sh.Schemes, schemes...)
	sh.Gaps = union(sh.Gaps, gaps...)
	if sh.Node != "" && len(sh.Members) == len(old.Members) && len(sh.Gaps) == len(old.Gaps) &&
		len(sh.Schemes) == len(old.Schemes) {
		return nil
	}
	if last := s.lastOwnDay(today); last != "" {
		for day := max(NextDay(last), s.FirstDay()); day < today; day = NextDay(day) {
			if err := s.update(s.own(idOf(day, s.cfg.Stream)), nil); err != nil {
				return err
			}
		}
	}
	return s.update(sh, nil)
}

// lastOwnDay returns the latest day before the given one that has an own shard, or "".
func (s *Store) lastOwnDay(before string) string {
	for _, sh := range slices.Backward(s.List()) {
		if sh.Own && sh.ID.Day() < before {
			return sh.ID.Day()
		}
	}
	return ""
}

// Finalize marks the own shards of earlier processes as final, and those of days before the given one.
func (s *Store) Finalize(before string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	var errs []error
	for _, sh := range s.List() {
		day := sh.ID.Day()
		if sh.Own && !sh.Final && sh.Lost == "" && (day < before || sh.ID != idOf(day, s.cfg.Stream)) {
			sh.Final = true
			errs = append(errs, s.update(sh, nil))
		}
	}
	return errors.Join(errs...)
}

// Erase removes a subject from all policies except the spared ones, also in copies, and reports whether
// it had usage. Versions stay as they are, because every holder erases for itself.
func (s *Store) Erase(subject string, spared func(policy string) bool, dryRun bool) (found bool, err error) {
	for _, sh := range s.List() {
		had, shardErr := s.erase(sh.ID, subject, spared, dryRun)
		found = found || had
		err = cmp.Or(err, shardErr)
	}
	return found, err
}

func (s *Store) erase(id ID, subject string, spared func(string) bool, dryRun bool) (found bool, err error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	sh, _ := s.get(id)
	mayHave := sh.Lost != "" || slices.ContainsFunc(sh.Policies, func(policy string) bool {
		return !spared(policy) && s.scan(id, keyOf(policy, subject), func(string) error { return os.ErrExist }) != nil
	})
	if !mayHave {
		return false, nil
	}
	body, err := s.salvage(&sh)
	if err != nil {
		return false, err
	}
	kept, key := make([]byte, 0, len(body)), []byte(keyOf(subject))
	for line := range bytes.Lines(body) {
		policy, rest, _ := bytes.Cut(line[checksumBytes:], []byte(" "))
		if !bytes.HasPrefix(rest, key) || spared(unescape(string(policy))) {
			kept = append(kept, line...)
		}
	}
	found = len(kept) < len(body)
	if dryRun || !found && sh.Lost != "" {
		return found, nil
	}
	return found, s.write(sh, kept)
}
