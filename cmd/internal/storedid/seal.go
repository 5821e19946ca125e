package storedid

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"math/big"
	"strings"
	"sync"
)

// A sealed ID is the provider's prefix, such as "resp_", a marker, and a number. The number's bytes are
// a format, a tag, and the rest of the ID in AES-CTR. The tag is an HMAC of the owner and the ID, and
// is also the IV, so an ID has the same seal in every event of a stream.
//
// Some clients truncate IDs to OpenAI's maximum of 64 characters, or remove punctuation. So hexadecimal
// IDs are packed, and the number has only letters and digits.
const (
	tagLen    = 12
	maxPrefix = 16

	formatText, formatHex = 1, 2
)

// An alphabet is a way to write the number.
type alphabet struct {
	marker string
	base   int
}

var (
	mixedCase = alphabet{"drsl", 62}
	lowerCase = alphabet{"drsm", 36} // for Gemini's files, whose names its SDKs match in lower case
)

// A Key seals and opens IDs. It is safe for concurrent use.
type Key struct {
	macs   sync.Pool // of hash.Hash; creating one takes longer than using it
	block  cipher.Block
	others []*Key // only open
}

// NewKey derives a key from a secret. It also opens the IDs that were sealed with the other secrets.
func NewKey(secret []byte, others ...[]byte) *Key {
	encryption := sha256.Sum256(append([]byte("stored IDs: encryption "), secret...))
	block, _ := aes.NewCipher(encryption[:]) // it accepts a key of this size
	mac := sha256.Sum256(append([]byte("stored IDs: authentication "), secret...))
	k := &Key{macs: sync.Pool{New: func() any { return hmac.New(sha256.New, mac[:]) }}, block: block}
	for _, other := range others {
		k.others = append(k.others, NewKey(other))
	}
	return k
}

func (k *Key) digest(owner, id string) []byte {
	h := k.macs.Get().(hash.Hash)
	defer k.macs.Put(h)
	h.Reset()
	h.Write(append(binary.AppendUvarint(nil, uint64(len(owner))), owner+id...))
	return h.Sum(nil)
}

// crypt encrypts or decrypts data in place.
func (k *Key) crypt(tag, data []byte) {
	var iv [aes.BlockSize]byte
	copy(iv[:], tag)
	cipher.NewCTR(k.block, iv[:]).XORKeyStream(data, data)
}

// splitPrefix splits an ID after the word that names its type, if it has one.
func splitPrefix(id string) (prefix, rest string) {
	end := strings.IndexAny(id[:min(len(id), maxPrefix)], "_-") + 1
	return id[:end], id[end:]
}

func (k *Key) seal(owner, id string, a alphabet) string {
	prefix, rest := splitPrefix(id)
	format, data := byte(formatText), []byte(rest)
	if packed, err := hex.DecodeString(rest); err == nil && rest == strings.ToLower(rest) {
		format = formatHex
		data = packed
	}
	tag := k.digest(owner, id)[:tagLen]
	k.crypt(tag, data)
	number := append(append([]byte{format}, tag...), data...)
	return prefix + a.marker + new(big.Int).SetBytes(number).Text(a.base)
}

// An ownership is whose object an ID names.
type ownership uint8

const (
	unknown ownership = iota // the ID is not sealed
	own
	foreign // the seal is another owner's, or is damaged
)

// open returns the provider's ID if text was sealed for the owner, and otherwise text.
func (k *Key) open(owner, text string) (id string, whose ownership) {
	id, whose = k.decrypt(owner, text)
	for i := 0; whose == foreign && i < len(k.others); i++ {
		id, whose = k.others[i].decrypt(owner, text)
	}
	return id, whose
}

// decrypt is open without the other keys.
func (k *Key) decrypt(owner, text string) (id string, whose ownership) {
	prefix, rest := splitPrefix(text)
	a := mixedCase
	if strings.HasPrefix(rest, lowerCase.marker) {
		a = lowerCase
	}
	digits, isSealed := strings.CutPrefix(rest, a.marker)
	if !isSealed || len(digits) <= tagLen || len(digits) > 2*maxID {
		return text, unknown
	}
	number, ok := new(big.Int).SetString(digits, a.base)
	if !ok || number.BitLen() <= 8*tagLen {
		return text, foreign
	}
	b := number.Bytes()
	tag, data := b[1:1+tagLen], b[1+tagLen:]
	k.crypt(tag, data)
	id = prefix + string(data)
	if b[0] == formatHex {
		id = prefix + hex.EncodeToString(data)
	}
	if b[0] > formatHex || !hmac.Equal(tag, k.digest(owner, id)[:tagLen]) {
		return text, foreign
	}
	return id, own
}

// pseudonym returns a stable replacement for an ID, which names no object of another owner.
func (k *Key) pseudonym(owner, id string) string {
	prefix, _ := splitPrefix(id)
	return prefix + hex.EncodeToString(k.digest(owner, id)[tagLen:])
}
