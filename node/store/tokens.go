package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/drossel-dev/drossel/transport/access"
)

var tokensKey = []byte("tokens")

// Tokens returns the stored access tokens.
func (s *Store) Tokens() (all []access.Record, err error) {
	err = s.getRecord(tokensKey, &all)
	return all, err
}

// KeepTokens replaces the stored access tokens. The records contain only hashes, never the tokens
// themselves.
func (s *Store) KeepTokens(all []access.Record) error {
	if err := s.putRecord(tokensKey, all); err != nil || len(all) == 0 {
		return err
	}
	return s.createMarker(tokensRequiredFile)
}

func (s *Store) exportTokens(w io.Writer) error {
	all, err := s.Tokens()
	if err != nil {
		return err
	}
	enc := json.NewEncoder(w)
	for i := range all {
		if err := enc.Encode(&all[i]); err != nil {
			return err
		}
	}
	return nil
}

// importTokens merges exported access tokens with the stored ones. A revoked token stays revoked.
func (s *Store) importTokens(r io.Reader) error {
	all, err := s.Tokens()
	if err != nil {
		return err
	}
	for dec := json.NewDecoder(r); dec.More(); {
		var record access.Record
		if err := dec.Decode(&record); err != nil {
			return err
		}
		all = append(all, record)
	}
	if len(all) == 0 {
		return nil
	}
	return s.KeepTokens(new(access.Book).With(all).Records())
}

// A database that has lost its access tokens looks like one that never had any, and would open the
// node to everybody. So an empty marker file beside it records that there are tokens, or that there
// may have been.
const (
	tokensRequiredFile = "tokens-required"
	tokensUnknownFile  = "tokens-unknown"
)

// A TokenLoss describes whether a directory has lost access tokens.
type TokenLoss struct {
	// File is the marker file that records the loss, or empty if nothing was lost. Deleting the
	// file accepts the loss.
	File string
	// Certain is false if the database was damaged, but may never have had tokens.
	Certain bool
}

// TokenLoss reports whether the store has no access tokens although it had some, or may have had. A
// server should then refuse callers without a token.
func (s *Store) TokenLoss() TokenLoss {
	if tokens, err := s.Tokens(); err != nil || len(tokens) == 0 {
		for _, name := range []string{tokensRequiredFile, tokensUnknownFile} {
			if s.hasMarker(name) {
				return TokenLoss{filepath.Join(s.dir, name), name == tokensRequiredFile}
			}
		}
	}
	return TokenLoss{}
}

func (s *Store) hasMarker(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name))
	return !errors.Is(err, os.ErrNotExist)
}

func (s *Store) createMarker(name string) error {
	if s.hasMarker(name) {
		return nil
	}
	create := func() error { return writeFile(filepath.Join(s.dir, name), func(io.Writer) error { return nil }) }
	if err := s.disk.DoLong(writeLimit, create, nil); err != nil {
		return fmt.Errorf("%w: %w", ErrStore, err)
	}
	return nil
}

func (s *Store) removeMarker(name string) error {
	if err := os.Remove(filepath.Join(s.dir, name)); err != nil {
		return fmt.Errorf("%w: %w", ErrStore, err)
	}
	return syncDir(s.dir)
}
