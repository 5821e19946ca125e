package keylimits

import (
	"encoding/binary"
	"errors"

	"github.com/drossel-dev/drossel/bucket"
	"github.com/drossel-dev/drossel/bucket/policy"
	"github.com/drossel-dev/drossel/bucket/table"
	"github.com/drossel-dev/drossel/bucket/wire"
	"github.com/drossel-dev/drossel/transport"
)

// The ID of a key is a hash, so an override alone does not say whose it is. Beside it lies an entry with the name of the key, for List. It is an
// entry like others, so that nodes of earlier versions keep it, copy it and hand it over.

// nameID returns the ID of the entry that names a key. It is in the partition of the key.
func (l *Limits) nameID(key bucket.ID) bucket.ID {
	part := l.cfg.Partition(key)
	id := bucket.ID{Hi: key.Hi, Lo: ^key.Lo}
	for l.cfg.Partition(id) != part { // as many tries as there are partitions, on average
		id.Lo++
	}
	return id
}

// nameEntry returns the entry that names the key of an override. Its text is "" if the override is removed, or the name is too long.
func (l *Limits) nameEntry(override transport.Entry, key *policy.ListedKey) transport.Entry {
	name := transport.Entry{ID: l.nameID(override.ID)}
	if override.Text == "" {
		return name
	}
	if text := appendName(nil, override.ID, key); len(text) <= table.MaxEntryBytes {
		name.Text = string(text)
	}
	return name
}

// appendName appends the text that names a key.
func appendName(b []byte, id bucket.ID, key *policy.ListedKey) []byte {
	b = append(b, table.NameMark...)
	of := id.Bytes()
	b = append(b, of[:]...)
	b = appendField(b, key.Policy)
	for i, part := range key.Parts {
		if key.Secret != nil && key.Secret[i] {
			b = append(b, secretPart)
			continue
		}
		b = appendField(append(b, plainPart), part)
	}
	return b
}

const (
	plainPart  byte = 0
	secretPart byte = 1
)

func appendField(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

var errName = errors.New("the name of a key is damaged")

// readName reads a text that appendName has made.
func readName(text string) (id bucket.ID, key policy.ListedKey, err error) {
	r := wire.New([]byte(text), errName)
	if string(r.Bytes(len(table.NameMark))) != table.NameMark {
		r.Fail("it has no mark")
	}
	id = bucket.ID{Hi: r.Uint64(), Lo: r.Uint64()}
	key.Policy = string(r.Field(policy.MaxNameBytes))
	for r.Left() > 0 && r.Err() == nil {
		secret := false
		part := ""
		switch r.Byte() {
		case plainPart:
			part = string(r.Field(table.MaxEntryBytes))
		case secretPart:
			secret = true
		default:
			r.Fail("a part of an unknown kind")
		}
		if secret && key.Secret == nil {
			key.Secret = make([]bool, len(key.Parts))
		}
		if key.Parts = append(key.Parts, part); key.Secret != nil {
			key.Secret = append(key.Secret, secret)
		}
	}
	return id, key, r.End()
}
