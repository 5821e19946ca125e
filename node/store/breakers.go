package store

import "github.com/drossel-dev/drossel/node"

var breakersKey = []byte("breakers")

// Breakers returns the breakers that were opened or closed by hand, as they were kept last.
func (s *Store) Breakers() (all []node.Breaker, err error) {
	err = s.get(breakersKey, &all)
	return all, err
}

// KeepBreakers keeps them. They are not exported: a backup must not open a breaker that was closed long ago.
func (s *Store) KeepBreakers(all []node.Breaker) error { return s.put(breakersKey, all) }
