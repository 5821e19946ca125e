package booking

import (
	"encoding/binary"
	"maps"
	"slices"
)

// Amounts lists the tokens booked by a reservation: first one number for each limit of the request,
// and then a pair for each other limit with booked tokens, consisting of the low 32 bits of its tag
// and the tokens. It is a string so that structs that contain it stay comparable. The zero value is
// an empty list.
type Amounts string

// MaxOthers bounds the number of other limits in Amounts.
const MaxOthers = 16

// An Other is the amount booked for a limit that the request does not have.
type Other struct {
	Name   uint32 // the low 32 bits of its tag
	Tokens int64
}

// AmountsWith builds Amounts from the tokens for each limit of a request, and for other limits by
// tag.
func AmountsWith(own []int64, others map[uint64]int64) Amounts {
	byName := make(map[int64]int64)
	for tag, tokens := range others {
		if tokens > 0 {
			byName[int64(uint32(tag))] = tokens
		}
	}
	all := slices.Clone(own)
	for _, name := range slices.Sorted(maps.Keys(byName))[:min(len(byName), MaxOthers)] {
		all = append(all, name, byName[name])
	}
	return AmountsOf(all)
}

// Split returns the tokens for each of a request's n limits, and for other limits. Both are nil if
// a has the wrong length for n limits.
func (a Amounts) Split(n int) (own []int64, others []Other) {
	all := a.List()
	if len(all) < n || (len(all)-n)%2 != 0 {
		return nil, nil
	}
	for pair := range slices.Chunk(all[n:], 2) {
		others = append(others, Other{uint32(pair[0]), pair[1]})
	}
	return all[:n:n], others
}

// AmountsOf is the inverse of List.
func AmountsOf(tokens []int64) Amounts {
	b := make([]byte, 0, 8*len(tokens))
	for _, n := range tokens {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	return Amounts(b)
}

// List returns all numbers of a.
func (a Amounts) List() (tokens []int64) {
	for ; len(a) >= 8; a = a[8:] {
		tokens = append(tokens, int64(binary.BigEndian.Uint64([]byte(a[:8]))))
	}
	return tokens
}
