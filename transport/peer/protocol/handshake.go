package protocol

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrRefused is wrapped when a handshake fails because the two nodes are incompatible or belong to
// different clusters. The message includes the conflicting values of both sides.
var ErrRefused = errors.New("peer refused")

// Hello is a node's self-description in the handshake. The zero Hello is never sent.
type Hello struct {
	// ID is the node's stable ID, and Boot identifies its incarnation.
	ID   string
	Boot uint64
	// Label names the cluster (--cluster-name).
	Label string
	// Fingerprint holds the ring parameters and a hash of the secret, as text. Nodes with equal
	// fingerprints compute the same ring.
	Fingerprint string
	// MinVersion and MaxVersion are the range of supported frame versions.
	MinVersion, MaxVersion uint8
	// Kind is the kind of the stream. Both sides must send the same value.
	Kind Kind
	// Zone is the node's availability zone, at most MaxZoneBytes.
	Zone string
	// Build is a hash that identifies the node's program.
	Build uint64
}

// MaxZoneBytes bounds Hello.Zone.
const MaxZoneBytes = 63

const (
	nonceBytes = 16
	magic      = "DROSSEL"
)

// checkCompatible returns an error wrapping ErrRefused if a node with hello h must not talk to
// remote.
func (h Hello) checkCompatible(remote Hello) error {
	refuse := func(what string, ours, theirs any) error {
		return fmt.Errorf("%w: %s: %s has %v, %s has %v", ErrRefused, what, h.ID, ours, remote.ID, theirs)
	}
	switch {
	case remote.MaxVersion < h.MinVersion || remote.MinVersion > h.MaxVersion:
		return refuse("frame versions do not overlap, update the older node",
			fmt.Sprintf("%d to %d", h.MinVersion, h.MaxVersion),
			fmt.Sprintf("%d to %d", remote.MinVersion, remote.MaxVersion))
	case remote.Label != h.Label:
		return refuse("cluster labels differ", fmt.Sprintf("%q", h.Label), fmt.Sprintf("%q", remote.Label))
	case remote.Fingerprint != h.Fingerprint:
		return refuse("ring fingerprints differ", h.Fingerprint, remote.Fingerprint)
	case remote.Kind != h.Kind:
		return refuse("stream kinds differ", h.Kind, remote.Kind)
	case remote.ID == h.ID && remote.Boot != h.Boot:
		return refuse("two processes use one name", h.Boot, remote.Boot)
	}
	return nil
}

func appendHello(b []byte, h Hello, nonce []byte) []byte {
	b = append(b, byte(typeHello))
	b = append(b, magic...)
	b = append(b, h.MinVersion, h.MaxVersion, byte(h.Kind))
	b = append(b, nonce...)
	b = binary.BigEndian.AppendUint64(b, h.Boot)
	b = appendBytes(b, h.ID)
	b = appendBytes(b, h.Label)
	b = appendBytes(b, h.Fingerprint)
	b = appendBytes(b, h.Zone)
	return binary.BigEndian.AppendUint64(b, h.Build)
}

// decodeHello decodes a hello. It ignores trailing fields that a later version may add, so that the
// version range alone decides whether a newer node is accepted.
func decodeHello(frame []byte) (h Hello, err error) {
	r := newReader(frame, typeHello)
	if string(r.Bytes(len(magic))) != magic {
		r.Fail("not a Drossel handshake")
	}
	h.MinVersion = r.Byte()
	h.MaxVersion = r.Byte()
	h.Kind = Kind(r.Byte())
	r.Bytes(nonceBytes)
	h.Boot = r.Uint64()
	h.ID = string(r.Field(maxNameBytes))
	h.Label = string(r.Field(maxNameBytes))
	h.Fingerprint = string(r.Field(1 << 10))
	if h.MaxVersion < MinVersion {
		return h, r.Err() // the hello of an older release may end here, and must get a refusal
	}
	h.Zone = string(r.Field(MaxZoneBytes))
	h.Build = r.Uint64()
	return h, r.Err()
}

// Open performs the handshake as the dialing side and returns the peer's Hello. Both sides prove
// that they know the secret without sending it. The error wraps ErrRefused if either side rejects
// the other.
func Open(s Stream, local Hello, secret []byte) (Hello, error) {
	return OpenAny(s, local, [][]byte{secret})
}

// OpenAny is like Open, but accepts a proof of any of the secrets. It is used during secret
// rotation.
func OpenAny(s Stream, local Hello, secrets [][]byte) (Hello, error) {
	hello := appendHello(nil, local, newNonce())
	if err := s.Send(hello); err != nil {
		return Hello{}, err
	}
	frame, err := s.Recv()
	if err != nil {
		return Hello{}, err
	}
	if err := decodeRefusal(frame); err != nil {
		return Hello{}, err
	}
	reply := bytes.Clone(frame)
	remote, err := decodeHello(reply)
	if err != nil {
		return Hello{}, err
	}
	if err := local.checkCompatible(remote); err != nil {
		return remote, err
	}
	frame, err = s.Recv()
	if err != nil {
		return remote, err
	}
	secret, err := checkProof(frame, secrets, "accepted", hello, reply)
	if err != nil {
		return remote, fmt.Errorf("%w: %s does not know the secret of %s", err, remote.ID, local.ID)
	}
	return remote, s.Send(appendProof(secret, "opened", hello, reply)) // use the secret that the peer knows
}

// Accept performs the handshake as the accepting side and returns the peer's Hello. If that Hello
// is incompatible, Accept sends the reason to the peer before it returns the error.
func Accept(s Stream, local Hello, secret []byte) (Hello, error) {
	return AcceptAny(s, local, [][]byte{secret})
}

// AcceptAny is like Accept, but accepts a proof of any of the secrets. Its own proof uses the
// first. It is used during secret rotation.
func AcceptAny(s Stream, local Hello, secrets [][]byte) (Hello, error) {
	frame, err := s.Recv()
	if err != nil {
		return Hello{}, err
	}
	hello := bytes.Clone(frame)
	remote, err := decodeHello(hello)
	if err != nil {
		return remote, err
	}
	local.Kind = remote.Kind
	if remote.Kind != Checks && remote.Kind != Bulk {
		err = fmt.Errorf("%w: unknown kind of stream %d", ErrRefused, remote.Kind)
	} else {
		err = local.checkCompatible(remote)
	}
	if err != nil {
		refusal := appendBytes([]byte{byte(typeRefusal)}, truncateRefusal(err.Error()))
		return remote, errors.Join(err, s.Send(refusal))
	}
	reply := appendHello(nil, local, newNonce())
	if err := s.Send(reply); err != nil {
		return remote, err
	}
	if err := s.Send(appendProof(secrets[0], "accepted", hello, reply)); err != nil {
		return remote, err
	}
	if frame, err = s.Recv(); err != nil {
		return remote, err
	}
	if _, err := checkProof(frame, secrets, "opened", hello, reply); err != nil {
		return remote, fmt.Errorf("%w: %s does not know the secret of %s", err, remote.ID, local.ID)
	}
	return remote, nil
}

const maxRefusalBytes = 2 << 10

func truncateRefusal(text string) string { return text[:min(len(text), maxRefusalBytes)] }

// decodeRefusal returns the error in a refusal frame, or nil for any other frame.
func decodeRefusal(frame []byte) error {
	if len(frame) == 0 || frameType(frame[0]) != typeRefusal {
		return nil
	}
	r := newReader(frame, typeRefusal)
	text := string(r.Field(maxRefusalBytes))
	if err := r.End(); err != nil {
		return err
	}
	return fmt.Errorf("%w by the other side: %s", ErrRefused, text)
}

func newNonce() []byte {
	b := make([]byte, nonceBytes)
	rand.Read(b)
	return b
}

// prove computes a proof of the secret. Covering both hellos with their nonces prevents replay, and
// covering the side prevents reflection.
func prove(secret []byte, side string, hello, reply []byte) []byte {
	m := hmac.New(sha256.New, secret)
	m.Write(appendBytes(appendBytes(appendBytes(nil, side), hello), reply))
	return m.Sum(nil)
}

func appendProof(secret []byte, side string, hello, reply []byte) []byte {
	return append([]byte{byte(typeProof)}, prove(secret, side, hello, reply)...)
}

// checkProof verifies a proof frame and returns the secret that it was made with.
func checkProof(frame []byte, secrets [][]byte, side string, hello, reply []byte) ([]byte, error) {
	r := newReader(frame, typeProof)
	if r.Err() != nil {
		return nil, r.Err()
	}
	proof := r.Rest()
	for _, secret := range secrets {
		if hmac.Equal(proof, prove(secret, side, hello, reply)) { // false if the lengths differ
			return secret, nil
		}
	}
	return nil, ErrRefused
}
