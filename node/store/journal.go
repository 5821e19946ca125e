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
	// cheapChecksumBytes is the length above which a search for intact batches first looks at their date.
	cheapChecksumBytes = 64 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A corruptError reports a journal that cannot be read completely.
type corruptError struct {
	reason string
	torn   bool // only the end is incomplete, as after a crash during a write
}

func (e *corruptError) Error() string { return e.reason }

// readJournal calls fn for each intact batch of a journal, also for those that follow damage. It
// returns the offset up to which it could parse the file, and the file's size. The error is a
// *corruptError, an I/O error, or an error from fn.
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
	r := &journalReader{file: f, size: size, buffered: bufio.NewReaderSize(f, 64<<10)}
	var damaged error // takes precedence over a torn end
	head := make([]byte, journalHeaderBytes)
	switch n, err := io.ReadFull(r.buffered, head); {
	case err != nil && int64(n) < size:
		return 0, size, err
	case err != nil && strings.HasPrefix(journalMagic, string(head[:min(n, len(journalMagic))])):
		return 0, size, &corruptError{"it ends within its header", true}
	case err != nil:
		return 0, size, &corruptError{"it is not a Drossel journal", false}
	case string(head[:len(journalMagic)]) != journalMagic:
		damaged = &corruptError{"it is not a Drossel journal, or its header is damaged", false}
	case head[len(journalMagic)] != journalVersion:
		return 0, size, &corruptError{fmt.Sprintf("it has version %d, and this program reads %d: "+
			"use the release that wrote it", head[len(journalMagic)], journalVersion), false}
	}
	for validBytes = int64(journalHeaderBytes); validBytes < size; {
		body, corrupt, err := r.readBody(validBytes)
		if err != nil {
			return validBytes, size, err
		}
		if body == nil {
			next, err := r.findBatch(validBytes + 1)
			if err != nil || next == size {
				return validBytes, size, cmp.Or(err, damaged, error(corrupt))
			}
			if corrupt.torn { // a torn write is followed by nothing
				corrupt = &corruptError{fmt.Sprintf("the bytes from %d to %d are unreadable", validBytes, next), false}
			}
			damaged = cmp.Or(damaged, error(corrupt))
			validBytes = next
			continue
		}
		if corrupt != nil {
			damaged = cmp.Or(damaged, error(corrupt))
		}
		b, ok := decodeBatch(body)
		if !ok {
			damaged = cmp.Or(damaged, error(damagedBatch(validBytes, "is malformed")))
		} else if err := fn(b); err != nil {
			return validBytes, size, err
		}
		validBytes += batchHeaderBytes + int64(len(body))
	}
	return validBytes, size, damaged
}

func damagedBatch(offset int64, problem string) *corruptError {
	return &corruptError{fmt.Sprintf("the batch at byte %d %s", offset, problem), false}
}

// A journalReader reads the batches of one file.
type journalReader struct {
	file     *os.File
	size     int64
	buffered *bufio.Reader // is at the start of the next batch
	body     []byte
}

// readBody reads the next batch, which is at offset. body is nil unless its checksum is right, and is valid until
// the next call. corrupt describes what is wrong, assuming that no intact batch follows.
func (r *journalReader) readBody(offset int64) (body []byte, corrupt *corruptError, err error) {
	var h [batchHeaderBytes]byte
	left := r.size - offset - batchHeaderBytes
	if left < 0 {
		return nil, &corruptError{"it ends within a batch", true}, nil
	}
	if _, err := io.ReadFull(r.buffered, h[:]); err != nil {
		return nil, nil, err
	}
	n := int64(binary.LittleEndian.Uint32(h[:]))
	sum := binary.LittleEndian.Uint32(h[4:])
	switch {
	case n == 0: // the file was extended, but the data never reached the disk
		return nil, &corruptError{"it ends in zeros", true}, nil
	case n > maxBatchBytes:
		return nil, damagedBatch(offset, "has an impossible length"), nil
	case n > left:
		if n = lengthByChecksum(r.file, offset+batchHeaderBytes, sum); n == 0 {
			return nil, &corruptError{"it ends within a batch", true}, nil
		}
		corrupt = damagedBatch(offset, "has a wrong length")
	}
	r.body = slices.Grow(r.body[:0], int(n))[:n]
	_, err = io.ReadFull(r.buffered, r.body)
	switch {
	case err != nil:
		return nil, nil, err
	case crc32.Checksum(r.body, castagnoli) == sum:
		return r.body, corrupt, nil
	case n == left: // the pages of the last write may have reached the disk in any order
		return nil, &corruptError{"its last batch has a wrong checksum", true}, nil
	}
	return nil, damagedBatch(offset, "has a wrong checksum"), nil
}

// findBatch moves to the first intact batch at or after offset, and returns its offset. That is the size of the
// file if there is none.
func (r *journalReader) findBatch(offset int64) (int64, error) {
	r.buffered.Reset(io.NewSectionReader(r.file, offset, r.size-offset))
	for ; offset+batchHeaderBytes < r.size; offset++ {
		head, err := r.buffered.Peek(int(min(batchHeaderBytes+2*binary.MaxVarintLen64, r.size-offset)))
		if err != nil {
			return 0, err
		}
		if isIntact, err := r.isBatch(offset, head); isIntact || err != nil {
			return offset, err
		}
		_, _ = r.buffered.Discard(1) // Peek has buffered it
	}
	return r.size, nil
}

// isBatch reports whether an intact batch is at offset. head has its first bytes, up to the blob.
func (r *journalReader) isBatch(offset int64, head []byte) (bool, error) {
	n := int64(binary.LittleEndian.Uint32(head))
	if n == 0 || n > min(maxBatchBytes, r.size-offset-batchHeaderBytes) {
		return false, nil
	}
	b, ok := decodeBatch(head[batchHeaderBytes:min(int64(len(head)), batchHeaderBytes+n)])
	// One offset in 64 of random data has a possible length. Computing all their checksums would take minutes.
	if !ok || (n > cheapChecksumBytes && b.Wall.Year() < 2000) {
		return false, nil
	}
	r.body = slices.Grow(r.body[:0], int(n))[:n]
	_, err := r.file.ReadAt(r.body, offset+batchHeaderBytes)
	return crc32.Checksum(r.body, castagnoli) == binary.LittleEndian.Uint32(head[4:]), err
}

// lengthByChecksum returns the length of the shortest data at offset whose checksum is want, or 0
// if there is none. This distinguishes a damaged length field from a torn write.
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
