package quickhash

import (
	"encoding/binary"
	"math/bits"
)

// Of returns the hash of text. Every bit of it depends on all bytes.
func Of(text string) uint64 {
	h := uint64(len(text))
	switch n := len(text); {
	case n >= 8:
		for rest := text; len(rest) > 8; rest = rest[8:] {
			h = mix(h ^ load64(rest))
		}
		h ^= load64(text[n-8:])
	case n >= 4:
		h ^= mix(uint64(load32(text))<<32 | uint64(load32(text[n-4:])))
	case n > 0:
		h = h<<24 | uint64(text[0])<<16 | uint64(text[n/2])<<8 | uint64(text[n-1])
	}
	return mix(h)
}

func load64(text string) uint64 { return binary.LittleEndian.Uint64([]byte(text[:8])) }
func load32(text string) uint32 { return binary.LittleEndian.Uint32([]byte(text[:4])) }

func mix(x uint64) uint64 {
	hi, lo := bits.Mul64(x, 0x9e3779b97f4a7c15)
	return hi ^ lo
}
