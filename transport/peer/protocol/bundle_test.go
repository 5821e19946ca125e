package protocol

import (
	"bytes"
	"encoding/hex"
	"errors"
	"slices"
	"testing"
)

func sampleBundle() (bundle []byte, frames [][]byte) {
	frames = [][]byte{AppendOwnership(nil, []byte{0xaa}), AppendCall(nil, Call{Method: 7, Number: 300, Body: []byte{0xbb}})}
	bundle = AppendBundle(nil, 0x0102030405060708)
	for _, frame := range frames {
		bundle = AppendBundled(bundle, frame)
	}
	return bundle, frames
}

func unbundle(bundle []byte) (settings uint64, frames [][]byte, err error) {
	settings, err = DecodeBundle(bundle, func(frame []byte) error {
		frames = append(frames, frame)
		return nil
	})
	return settings, frames, err
}

func TestBundle(t *testing.T) {
	bundle, want := sampleBundle()
	if got, golden := hex.EncodeToString(bundle), "0e"+"0102030405060708"+"030a01aa"+"060607ac0201bb"; got != golden {
		t.Errorf("it is encoded as\n%s, other builds expect\n%s", got, golden)
	}
	settings, frames, err := unbundle(bundle)
	if settings != 0x0102030405060708 || !slices.EqualFunc(frames, want, bytes.Equal) || err != nil || !IsBundle(bundle) {
		t.Errorf("it decodes to %x, %x, %v", settings, frames, err)
	}
	if _, frames, err := unbundle(bundle[:len(bundle)-1]); !errors.Is(err, ErrFrame) || len(frames) != 1 {
		t.Errorf("a truncated bundle decodes to %x, %v", frames, err)
	}
	refused := errors.New("refused")
	if _, err := DecodeBundle(bundle, func([]byte) error { return refused }); err != refused {
		t.Errorf("%v, want the handler's error", err)
	}
}

func TestLargestOwnershipMessageFitsIntoABundle(t *testing.T) {
	bundle := AppendBundled(AppendBundle(nil, 0), AppendOwnership(nil, make([]byte, MaxOwnershipBytes)))
	if len(bundle) > MaxFrameBytes {
		t.Errorf("the bundle has %d bytes", len(bundle))
	}
}

func FuzzBundle(f *testing.F) {
	sample, _ := sampleBundle()
	f.Add(sample)
	f.Fuzz(func(t *testing.T, bundle []byte) {
		settings, frames, err := unbundle(bundle)
		if err != nil {
			if !errors.Is(err, ErrFrame) {
				t.Fatal(err)
			}
			return
		}
		again := AppendBundle(nil, settings)
		for _, frame := range frames {
			again = AppendBundled(again, frame)
		}
		if got, gotFrames, err := unbundle(again); got != settings || !slices.EqualFunc(gotFrames, frames, bytes.Equal) || err != nil {
			t.Fatalf("encoded again, it decodes to %x, %x, %v", got, gotFrames, err)
		}
	})
}
