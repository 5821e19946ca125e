package store

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/drossel-dev/drossel/node"
)

// Groups are stored in journals beside the database. The changes of one second are a single append,
// and a journal that is truncated anywhere is valid up to that point. The format is:
//
//	"drossel groups\n", then the version (1) as a byte
//	for each batch:
//		the length of the body and its CRC-32C, 4 bytes each
//		the body: the partition (uvarint), the wall time in Unix nanoseconds (varint), the blob
//
// Journals are numbered, and a higher number holds newer data. When they have grown to several
// times the initial size of the newest, the node compacts them: it writes a snapshot into a new
// journal, and the others are removed once the snapshot is on disk.

const (
	journalMagic       = "drossel groups\n"
	journalVersion     = 1
	journalHeaderBytes = len(journalMagic) + 1
	batchHeaderBytes   = 8
	// maxBatchBytes bounds the size of a batch. A larger length indicates damage.
	maxBatchBytes = 64 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A corruptError reports a journal that cannot be read completely.
type corruptError struct {
	reason string
	torn   bool // only the end is incomplete, as after a crash during a write
}

func (e *corruptError) Error() string { return e.reason }

// readJournal calls fn for each intact batch of a journal. It returns the offset up to which it
// could parse the file, and the file's size. The error is a *corruptError, an I/O error, or an
// error from fn.
func readJournal(name string, fn func(node.Batch) error) (validBytes, size int64, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, 0, err
	}
	size = info.Size()
	r := bufio.NewReaderSize(f, 1<<20)
	head := make([]byte, journalHeaderBytes)
	switch n, err := io.ReadFull(r, head); {
	case err != nil && strings.HasPrefix(journalMagic, string(head[:min(n, len(journalMagic))])):
		return 0, size, &corruptError{"it ends within its header", true}
	case err != nil || string(head[:len(journalMagic)]) != journalMagic:
		return 0, size, &corruptError{"it is not a Drossel journal", false}
	case head[len(journalMagic)] != journalVersion:
		return 0, size, &corruptError{fmt.Sprintf("it has version %d, and this program reads %d: "+
			"use the release that wrote it", head[len(journalMagic)], journalVersion), false}
	}
	validBytes = int64(journalHeaderBytes)
	var body []byte
	var corrupt error // damage in the middle of the file, which takes precedence over a torn end
	for validBytes < size {
		var h [batchHeaderBytes]byte
		if size-validBytes < batchHeaderBytes {
			return validBytes, size, cmp.Or(corrupt, error(&corruptError{"it ends within a batch", true}))
		}
		if _, err := io.ReadFull(r, h[:]); err != nil {
			return validBytes, size, err
		}
		n := int64(binary.LittleEndian.Uint32(h[:]))
		switch {
		case n == 0: // the file was extended, but the data never reached the disk
			return validBytes, size, cmp.Or(corrupt, error(&corruptError{"it ends in zeros", true}))
		case n > maxBatchBytes:
			return validBytes, size, &corruptError{
				fmt.Sprintf("the batch at byte %d has an impossible length", validBytes), false,
			}
		case n > size-validBytes-batchHeaderBytes:
			if n = lengthByChecksum(f, validBytes+batchHeaderBytes, binary.LittleEndian.Uint32(h[4:])); n == 0 {
				return validBytes, size, cmp.Or(corrupt, error(&corruptError{"it ends within a batch", true}))
			}
			corrupt = &corruptError{fmt.Sprintf("the batch at byte %d has a wrong length", validBytes), false}
		}
		body = slices.Grow(body[:0], int(n))[:n]
		if _, err := io.ReadFull(r, body); err != nil {
			return validBytes, size, err
		}
		end := validBytes + batchHeaderBytes + n
		if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(h[4:]) {
			if end == size { // the pages of the last write may have reached the disk in any order
				return validBytes, size, cmp.Or(corrupt, error(&corruptError{"its last batch has a wrong checksum", true}))
			}
			corrupt = &corruptError{fmt.Sprintf("the batch at byte %d has a wrong checksum", validBytes), false}
			validBytes = end
			continue
		}
		b, ok := decodeBatch(body)
		if !ok {
			corrupt = &corruptError{fmt.Sprintf("the batch at byte %d is malformed", validBytes), false}
		} else if err := fn(b); err != nil {
			return validBytes, size, err
		}
		validBytes = end
	}
	return validBytes, size, corrupt
}

// lengthByChecksum returns the length of the shortest data at offset whose checksum is want, or 0
// if there is none. This distinguishes a damaged length field from a torn write, after which the
// rest of the journal would be dropped.
func lengthByChecksum(f *os.File, offset int64, want uint32) int64 {
	r := bufio.NewReader(io.NewSectionReader(f, offset, maxBatchBytes))
	var b [1]byte
	for n, sum := int64(1), uint32(0); ; n++ {
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return 0
		}
		if sum = crc32.Update(sum, castagnoli, b[:]); sum == want {
			return n
		}
	}
}

func decodeBatch(body []byte) (b node.Batch, ok bool) {
	part, n := binary.Uvarint(body)
	if n <= 0 || part > 1<<31 {
		return b, false
	}
	body = body[n:]
	wall, n := binary.Varint(body)
	if n <= 0 {
		return b, false
	}
	return node.Batch{Partition: int(part), Wall: time.Unix(0, wall), Blob: slices.Clone(body[n:])}, true
}

func appendBatch(dst []byte, b *node.Batch) []byte {
	start := len(dst)
	dst = append(dst, make([]byte, batchHeaderBytes)...)
	dst = binary.AppendUvarint(dst, uint64(b.Partition))
	dst = binary.AppendVarint(dst, b.Wall.UnixNano())
	dst = append(dst, b.Blob...)
	body := dst[start+batchHeaderBytes:]
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(body)))
	binary.LittleEndian.PutUint32(dst[start+4:], crc32.Checksum(body, castagnoli))
	return dst
}
