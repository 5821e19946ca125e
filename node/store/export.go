package store

import (
	"archive/tar"
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/node"
	"github.com/drossel-dev/drossel/node/internal/settings/blocks"
	"github.com/drossel-dev/drossel/node/internal/settings/breakers"
)

// An export is a gzipped tar archive with these files, in this order.
const (
	stateHeader     = "state.json"
	stateRevisions  = "editions.json"    // one per line
	stateLimits     = "limits.json"      // one per line
	stateTokens     = "tokens.json"      // one per line; older releases ignore this file
	stateBreakers   = "breakers.json"    // likewise
	stateBlocks     = "blocks.json"      // likewise
	stateBlockLists = "block-lists.json" // likewise
	stateGroups     = "groups.journal"

	// An export's version is firstStateVersion plus its cluster version, so that older releases refuse it.
	firstStateVersion = 1
	stateVersion      = firstStateVersion + int(node.LatestClusterVersion)
)

// exportHeader is the content of state.json.
type exportHeader struct {
	Drossel  int       `json:"drossel_state"` // the format version
	Exported time.Time `json:"exported"`
	// RawTexts is set if entries have Raw where they need it. Older releases did not write it.
	RawTexts bool `json:"raw_texts,omitempty"`
	// NeedsTokens is set if the node required access tokens, even if it has lost them.
	NeedsTokens bool `json:"needs_tokens,omitempty"`
	// Origin is nil in a backup, whose summary has it, and for data of older releases.
	Origin *Origin `json:"origin,omitempty"`
	Summary
}

// exportedEntry is the JSON form of a table.Entry.
type exportedEntry struct {
	Key    []byte `json:"key"` // the ID: a hash of the key, keyed with the cluster's secret if it has one
	Number uint64 `json:"number"`
	Text   string `json:"text"`
	// Raw replaces a Text that is not UTF-8, which JSON cannot carry, such as the name of a key.
	Raw []byte `json:"raw,omitempty"`
}

// Export writes the state in dir to w, in the format that Import reads. The directory must be
// undamaged, and no node may have it open. Summary.Omitted lists what the export leaves out. The
// error wraps ErrStore.
func Export(dir string, w io.Writer) (sum Summary, err error) {
	s, sum, err := openReadOnly(dir)
	if err != nil {
		return sum, err
	}
	if s != nil { // nil only with damage
		defer s.db.Close()
	}
	if len(sum.Damage) > 0 {
		return sum, fmt.Errorf("%w: %s is damaged, so an export would be incomplete: "+
			"start a node on it once to salvage the readable data, or copy the directory", ErrStore, dir)
	}
	keys, unreadable := s.sealingKeys()
	sum.Omitted = append(s.omissions(), unreadable...)
	var breakers []node.Breaker
	var blocked []blocks.Record
	var lists []blocks.ListRecord
	if s.hasBucket(nodeBucket) {
		if breakers, err = s.Breakers(); err != nil {
			return sum, err
		}
		if blocked, err = s.blockRecords(); err != nil {
			return sum, err
		}
		if lists, err = s.blockListRecords(); err != nil {
			return sum, err
		}
	}
	sum.OpenBreakers = openBreakers(breakers)
	sum.Blocks = countBlocks(blocked) + countListed(lists)
	zipped := gzip.NewWriter(w)
	out := tar.NewWriter(zipped)
	addFile := func(name string, write func(io.Writer) error) error {
		// A tar header needs the size in advance, and a container may have no place for a temporary file.
		var size byteCounter
		if err := write(&size); err != nil {
			return err
		}
		err := out.WriteHeader(&tar.Header{
			Name: name, Size: int64(size), Mode: fileMode, ModTime: time.Now(), Format: tar.FormatPAX,
		})
		if err != nil {
			return err
		}
		b := bufio.NewWriter(out)
		return errors.Join(write(b), b.Flush())
	}
	h := exportHeader{
		Drossel: firstStateVersion + int(sum.ClusterVersion), Exported: time.Now().UTC(),
		RawTexts: true, NeedsTokens: s.hasMarker(tokensRequiredFile), Origin: s.exportedOrigin(), Summary: sum,
	}
	err = addFile(stateHeader, func(w io.Writer) error { return json.NewEncoder(w).Encode(h) })
	if err == nil {
		err = errors.Join(
			addFile(stateRevisions, s.exportRevisions),
			addFile(stateLimits, s.exportEntries),
			addFile(stateTokens, s.exportTokens),
		)
	}
	if err == nil && len(breakers) > 0 {
		err = addFile(stateBreakers, func(w io.Writer) (err error) {
			for _, b := range breakers {
				err = errors.Join(err, json.NewEncoder(w).Encode(b))
			}
			return err
		})
	}
	if err == nil && len(blocked) > 0 {
		err = addFile(stateBlocks, func(w io.Writer) (err error) {
			for _, b := range blocked {
				err = errors.Join(err, json.NewEncoder(w).Encode(b))
			}
			return err
		})
	}
	if err == nil && len(lists) > 0 {
		err = addFile(stateBlockLists, func(w io.Writer) (err error) {
			for _, l := range lists {
				err = errors.Join(err, json.NewEncoder(w).Encode(l))
			}
			return err
		})
	}
	for _, key := range keys {
		err = errors.Join(err, addFile(stateSealingKey, writeBytes(key)))
	}
	if err == nil {
		err = addFile(stateGroups, func(w io.Writer) error { return exportJournals(dir, w) })
	}
	if err = errors.Join(err, out.Close(), zipped.Close()); err != nil {
		return sum, fmt.Errorf("%w: export %s: %w", ErrStore, dir, err)
	}
	return sum, nil
}

// A byteCounter counts what is written to it.
type byteCounter int64

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

// openBreakers returns the policies whose breakers are open.
func openBreakers(all []node.Breaker) (policies []string) {
	for _, b := range all {
		if b.Open && !breakers.IsOffName(b.Policy) {
			policies = append(policies, b.Policy)
		}
	}
	return policies
}

func (s *Store) exportRevisions(w io.Writer) error {
	all, err := s.Editions()
	enc := json.NewEncoder(w)
	for i := range all {
		err = errors.Join(err, enc.Encode(&all[i]))
	}
	return err
}

func (s *Store) exportEntries(w io.Writer) error {
	enc := json.NewEncoder(w)
	for after := (bucket.ID{}); ; {
		page, err := s.Entries(after, 4096)
		if err != nil || len(page) == 0 {
			return err
		}
		for _, e := range page {
			if err := enc.Encode(exportEntry(e)); err != nil {
				return err
			}
		}
		after = page[len(page)-1].ID
	}
}

func exportJournals(dir string, w io.Writer) error {
	if _, err := w.Write(append([]byte(journalMagic), journalVersion)); err != nil {
		return err
	}
	s := Store{dir: dir}
	return s.Batches(func(b node.Batch) error {
		_, err := w.Write(appendBatch(nil, &b))
		return err
	})
}
