package store

import (
	"bytes"
	"encoding/json"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/partition/custody"
)

var (
	nameKey   = []byte("name")
	rosterKey = []byte("roster")
)

// Name returns the name of the node that the directory belongs to, or "" if none is stored.
func (s *Store) Name() (name string, err error) {
	err = s.getRecord(nameKey, &name)
	return name, err
}

// KeepName stores the node's name.
func (s *Store) KeepName(name string) error { return s.putRecord(nameKey, name) }

// Roster returns the stored list of the cluster's members.
func (s *Store) Roster() (r node.Roster, err error) {
	err = s.getRecord(rosterKey, &r)
	if s.hasMarker(missedWritesFile) {
		r = custody.MarkGap(r)
		r.Extended = true // the node grants long leases even if it cannot record them
	}
	return r, err
}

// KeepRoster replaces the stored list of the cluster's members.
func (s *Store) KeepRoster(r node.Roster) error {
	text, _ := json.Marshal(r) // it has only strings and numbers
	put := func(tx *writer) error { return tx.put(nodeBucket, rosterKey, text) }
	save := func() error { return s.noteWrite(rosterWrite, s.commit(put)) }
	if err := s.disk.DoLong(writeLimit, save, nil); err != nil {
		return fmt.Errorf("%w: save %s in %s: %w", ErrStore, rosterKey, s.path, err)
	}
	return nil
}

// changeRoster changes what the roster says about the stored settings.
func (s *Store) changeRoster(change func(node.Roster) node.Roster) error {
	old, err := s.Roster()
	if r := change(old); err == nil && !bytes.Equal(r.Settings, old.Settings) {
		return s.KeepRoster(r)
	}
	return err
}

// getRecord decodes a JSON record of the node bucket into dst. If the record is missing, dst is
// left unchanged.
func (s *Store) getRecord(key []byte, dst any) error {
	err := s.db.View(func(tx *bbolt.Tx) error {
		if text := tx.Bucket(nodeBucket).Get(key); text != nil {
			return json.Unmarshal(text, dst)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: read %s in %s: %w", ErrStore, key, s.path, err)
	}
	return nil
}

// putRecord stores value as a JSON record in the node bucket.
func (s *Store) putRecord(key []byte, value any) error {
	text, err := json.Marshal(value)
	if err == nil {
		err = s.update(func(tx *writer) error { return tx.put(nodeBucket, key, text) })
	}
	if err != nil {
		return fmt.Errorf("%w: save %s in %s: %w", ErrStore, key, s.path, err)
	}
	return nil
}

var breakersKey = []byte("breakers")

// Breakers returns the circuit breakers that were opened or closed manually.
func (s *Store) Breakers() (all []node.Breaker, err error) {
	err = s.getRecord(breakersKey, &all)
	return all, err
}

// KeepBreakers replaces the stored breakers. Backup saves them, but Export does not.
func (s *Store) KeepBreakers(all []node.Breaker) error { return s.putRecord(breakersKey, all) }

var lastGoodKey = []byte("last-good-policies")

type lastGood struct {
	Text     string          `json:"text"`
	Kind     node.SourceKind `json:"kind"`
	Name     string          `json:"name"`
	Revision uint64          `json:"revision"`
}

// LastGoodPolicies returns the latest valid text of the node's own policy source, or "" if there is none.
func (s *Store) LastGoodPolicies() (text string, from node.Source, err error) {
	var p lastGood
	err = s.getRecord(lastGoodKey, &p)
	return p.Text, node.Source{Kind: p.Kind, Name: p.Name, Revision: p.Revision}, err
}

// KeepLastGoodPolicies replaces the text that LastGoodPolicies returns. It is only a copy of the
// source, so exports omit it.
func (s *Store) KeepLastGoodPolicies(text string, from node.Source) error {
	return s.putRecord(lastGoodKey, lastGood{text, from.Kind, from.Name, from.Revision})
}

var policyEditsKey = []byte("policy-edits")

// PolicyEdits returns the node's record of the policy edits that have detached state, or "".
func (s *Store) PolicyEdits() (journal string, err error) {
	err = s.getRecord(policyEditsKey, &journal)
	return journal, err
}

// KeepPolicyEdits replaces the text that PolicyEdits returns. It serves only diagnostics, so exports omit it.
func (s *Store) KeepPolicyEdits(journal string) error { return s.putRecord(policyEditsKey, journal) }
