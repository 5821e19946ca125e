package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/memberlist"
)

// newKeyring returns a keyring with copies of keys, or nil if there are none.
func newKeyring(keys [][]byte) (*memberlist.Keyring, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	copies := make([][]byte, len(keys))
	for i, key := range keys {
		copies[i] = bytes.Clone(key)
	}
	return memberlist.NewKeyring(copies, copies[0])
}

// SetKeys replaces Config.Keys on a running node. It cannot turn encryption on or off.
func (g *Gossip) SetKeys(keys [][]byte) error {
	if g.keyring == nil || len(keys) == 0 {
		return errors.New("gossip encryption cannot be turned on or off while the node is running")
	}
	for _, key := range keys {
		if len(key) != keyBytes {
			return fmt.Errorf("%w: a key has %d bytes, want %d", ErrConfig, len(key), keyBytes)
		}
	}
	return replaceKeys(g.keyring, keys)
}

// replaceKeys makes keys the contents of ring. It activates the first key before it removes any
// other.
//
// Memberlist's RemoveKey shifts the following keys in a slice that other goroutines read without a
// lock. So only the last key is ever removed, and wanted keys that were removed on the way are
// added again.
func replaceKeys(ring *memberlist.Keyring, keys [][]byte) error {
	err := errors.Join(ring.AddKey(bytes.Clone(keys[0])), ring.UseKey(keys[0]))
	wanted := func(key []byte) bool {
		return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	unwanted := func(key []byte) bool { return !wanted(key) }
	for current := ring.GetKeys(); slices.ContainsFunc(current, unwanted); current = ring.GetKeys() {
		if removeErr := ring.RemoveKey(current[len(current)-1]); removeErr != nil {
			return errors.Join(err, removeErr)
		}
	}
	for _, key := range keys {
		err = errors.Join(err, ring.AddKey(bytes.Clone(key)))
	}
	return err
}
