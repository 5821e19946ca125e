package protocol

import "encoding/binary"

// A bundle carries ownership messages and calls in one frame of the checks stream, with the digest of its
// sender's settings. Every frame costs both nodes a wake-up, which is most of what an idle node pays for it.
// Bundles need frame version 20.

// AppendBundle appends an empty bundle to b.
func AppendBundle(b []byte, settings uint64) []byte {
	return binary.BigEndian.AppendUint64(append(b, byte(typeBundle)), settings)
}

// AppendBundled adds a frame from AppendOwnership or AppendCall to the bundle at the end of b. The bundle must
// not exceed MaxFrameBytes, which any one ownership message permits.
func AppendBundled(b, frame []byte) []byte { return appendBytes(b, frame) }

// IsBundle reports whether frame is a bundle.
func IsBundle(frame []byte) bool { return len(frame) > 0 && frameType(frame[0]) == typeBundle }

// IsReply reports whether frame is the reply to a call. That of a bundled call arrives on the checks stream.
func IsReply(frame []byte) bool { return len(frame) > 0 && frameType(frame[0]) == typeReply }

// DecodeBundle passes each frame of a bundle to handle, in order, and returns the digest of the sender's settings.
// The frames alias bundle. It stops at the first error of handle; any other error wraps ErrFrame.
func DecodeBundle(bundle []byte, handle func(frame []byte) error) (settings uint64, err error) {
	r := newReader(bundle, typeBundle)
	settings = r.Uint64()
	for r.Left() > 0 && r.Err() == nil {
		if frame := r.Field(MaxFrameBytes); r.Err() == nil {
			if err := handle(frame); err != nil {
				return 0, err
			}
		}
	}
	return settings, r.End()
}
