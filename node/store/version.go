package store

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"go.etcd.io/bbolt"
)

// versionKey holds the cluster version, or noVersion from the creation of the database until its node has
// decided on one. Releases that do not know the key neither write nor read it.
var versionKey = []byte("cluster_version")

const noVersion = "null"

// finalizedKey holds the Unix time at which an operator finalized the upgrade, if one did.
var finalizedKey = []byte("finalized_at")

// guardKey is the key of the guard against rollbacks. It sorts after all real revisions.
//
// Releases 5ffbfd2 and d8053e0 do not check the version of the database, but they refuse to start
// if they cannot decode a policy revision. So a finalized directory has a guard: a revision with an
// invalid time, which their error message quotes.
var guardKey = []byte{0xff}

const guardValue = `{"time":"this data directory belongs to a finalized cluster and cannot be rolled back: ` +
	`run a newer release"}`

// ClusterVersion implements node.VersionStore. known is false only for a directory that this release has
// created and that holds no state of a cluster yet. The error wraps ErrStore.
func (s *Store) ClusterVersion() (version uint32, known bool, err error) {
	journals, err := s.listJournals()
	if err == nil {
		err = s.db.View(func(tx *bbolt.Tx) (err error) {
			known = len(journals) > 0 || string(tx.Bucket(nodeBucket).Get(versionKey)) != noVersion || hasState(tx)
			version, err = versionOf(tx)
			return err
		})
	}
	if err != nil {
		return 0, false, fmt.Errorf("%w: read %s in %s: %w", ErrStore, versionKey, s.path, err)
	}
	return version, known, nil
}

// hasState reports whether the database holds anything that a node gets as a member of a cluster.
func hasState(tx *bbolt.Tx) bool {
	revision, _ := tx.Bucket(revisionsBucket).Cursor().First()
	entry, _ := tx.Bucket(entriesBucket).Cursor().First()
	return revision != nil || entry != nil ||
		slices.ContainsFunc([][]byte{rosterKey, tokensKey, breakersKey}, func(key []byte) bool {
			return tx.Bucket(nodeBucket).Get(key) != nil
		})
}

func versionOf(tx *bbolt.Tx) (version uint32, err error) {
	if b := tx.Bucket(nodeBucket); b != nil && b.Get(versionKey) != nil {
		err = json.Unmarshal(b.Get(versionKey), &version)
	}
	return version, err
}

// KeepClusterVersion implements node.VersionStore. From version 1 on, older releases refuse to start with
// the directory. The error wraps ErrStore.
func (s *Store) KeepClusterVersion(version uint32) error {
	err := s.update(func(tx *writer) error {
		if err := tx.put(nodeBucket, versionKey, fmt.Append(nil, version)); err != nil {
			return err
		}
		if version == 0 {
			return tx.put(revisionsBucket, guardKey, nil)
		}
		return tx.put(revisionsBucket, guardKey, []byte(guardValue))
	})
	if err != nil {
		return fmt.Errorf("%w: save %s in %s: %w", ErrStore, versionKey, s.path, err)
	}
	return nil
}

// FinalizedAt returns the time of KeepFinalizedAt, or 0. The error wraps ErrStore.
func (s *Store) FinalizedAt() (unix int64, err error) {
	err = s.db.View(func(tx *bbolt.Tx) (err error) {
		if value := tx.Bucket(nodeBucket).Get(finalizedKey); value != nil {
			unix, err = strconv.ParseInt(string(value), 10, 64)
		}
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("%w: read %s in %s: %w", ErrStore, finalizedKey, s.path, err)
	}
	return unix, nil
}

// KeepFinalizedAt stores when the upgrade was finalized, so that a node still recognizes requests from
// before then after a restart. The error wraps ErrStore.
func (s *Store) KeepFinalizedAt(unix int64) error {
	err := s.update(func(tx *writer) error { return tx.put(nodeBucket, finalizedKey, fmt.Append(nil, unix)) })
	if err != nil {
		return fmt.Errorf("%w: save %s in %s: %w", ErrStore, finalizedKey, s.path, err)
	}
	return nil
}
