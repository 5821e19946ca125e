package ownership

import (
	"encoding/binary"
	"slices"
)

// A memberTable lists each member that a message mentions once, so that fields can refer to members
// by index. Tables are short, so a linear search is enough.
type memberTable []Member

// tableCapacity is how many members fit in a table without a heap allocation.
const tableCapacity = 16

func (t memberTable) with(m Member) memberTable {
	if m.ID == "" || slices.Contains(t, m) {
		return t
	}
	return append(t, m)
}

func (t memberTable) withMembers(all []Member) memberTable {
	for _, m := range all {
		t = t.with(m)
	}
	return t
}

func (t memberTable) withHeld(held []Held) memberTable {
	for i := range held {
		t = t.with(held[i].Claim.Member())
	}
	return t
}

func (t memberTable) withHeirs(heirs []Heir) memberTable {
	for i := range heirs {
		t = t.with(heirs[i].Member)
	}
	return t
}

func (t memberTable) withCopies(copies []Copy) memberTable {
	for i := range copies {
		t = t.with(copies[i].Claim.Member())
	}
	return t
}

// append encodes the table itself.
func (t memberTable) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(t)))
	for _, m := range t {
		b = appendMember(b, m)
	}
	return b
}

// appendRef encodes a member as its position in the table, starting at 1. The zero Member is 0.
func (t memberTable) appendRef(b []byte, m Member) []byte {
	return binary.AppendUvarint(b, uint64(slices.Index(t, m)+1))
}

func (t memberTable) appendRefs(b []byte, all []Member) []byte {
	b = binary.AppendUvarint(b, uint64(len(all)))
	for _, m := range all {
		b = t.appendRef(b, m)
	}
	return b
}

// appendClaim encodes a claim. It omits the term if the claim has no owner.
func (t memberTable) appendClaim(b []byte, c Claim) []byte {
	b = t.appendRef(b, c.Member())
	if c.Owner == "" {
		return b
	}
	return binary.AppendUvarint(b, c.Term)
}

func (t memberTable) appendHeld(b []byte, held []Held) []byte {
	b = binary.AppendUvarint(b, uint64(len(held)))
	last := -1
	for _, h := range held {
		b = t.appendClaim(binary.AppendUvarint(b, gap(last, h.Partition)), h.Claim)
		last = h.Partition
	}
	return b
}

func (t memberTable) appendHeirs(b []byte, heirs []Heir) []byte {
	b = binary.AppendUvarint(b, uint64(len(heirs)))
	last := -1
	for _, h := range heirs {
		b = binary.AppendUvarint(binary.AppendUvarint(b, gap(last, h.Partition)), h.Term)
		b = t.appendRef(b, h.Member)
		last = h.Partition
	}
	return b
}

func (t memberTable) appendCopies(b []byte, copies []Copy) []byte {
	b = binary.AppendUvarint(b, uint64(len(copies)))
	last := -1
	for _, c := range copies {
		b = t.appendClaim(binary.AppendUvarint(b, gap(last, c.Partition)), c.Claim)
		b = binary.AppendUvarint(b, c.Seq)
		last = c.Partition
	}
	return b
}
