package lines

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

// compression is the encoding of one part of the input.
type compression int

const (
	unknown compression = iota // not yet detected
	plain
	gzipped
	zstandard
)

var (
	gzipMagic = []byte{0x1f, 0x8b}
	zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}
)

// unsupported lists formats that are recognized only to suggest a command that decompresses them.
var unsupported = []struct {
	magic         []byte
	name, command string
}{
	{[]byte("\xfd7zX"), "xz", "xz -dc"},
	{[]byte("BZh"), "bzip2", "bzip2 -dc"},
	{[]byte("PK\x03\x04"), "zip", "unzip -p"},
}

// errZstd wraps the errors of the zstd decoder, not all of which are exported.
var errZstd = errors.New("zstd")

// A decompressor reads a concatenation of plain and compressed parts as one text.
type decompressor struct {
	src       *bufio.Reader
	cur, prev compression
	gzip      *gzip.Reader
	zstd      *zstd.Decoder
	tail      tailReader // input of the zstd decoder
	last      byte       // last byte returned by Read
}

func newDecompressor(r io.Reader) *decompressor {
	return &decompressor{src: bufio.NewReaderSize(r, 64<<10)}
}

// Read implements io.Reader. It may return 0 and no error.
func (p *decompressor) Read(b []byte) (n int, err error) {
	switch p.cur {
	case unknown:
		n, err = p.next(b)
	case plain:
		n, err = p.readPlain(b)
	case gzipped:
		if n, err = p.gzip.Read(b); err == io.EOF {
			p.cur, err = unknown, nil
		}
	case zstandard:
		n, err = p.zstd.Read(b)
		// The decoder has consumed four bytes of a part that is not zstd. Put them back.
		if errors.Is(err, zstd.ErrMagicMismatch) {
			p.src = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(bytes.Clone(p.tail.last[:])), p.src), 64<<10)
			p.cur, err = unknown, nil
		} else if err != nil && err != io.EOF && p.tail.err == nil {
			err = fmt.Errorf("%w: %w", errZstd, err)
		}
	}
	if n > 0 {
		p.last = b[n-1]
	}
	return n, err
}

// next starts the next part, if any. Zero bytes between parts are padding and are skipped.
func (p *decompressor) next(b []byte) (int, error) {
	start, err := p.src.Peek(4)
	for p.prev != unknown && len(start) > 0 && start[0] == 0 {
		if _, err := p.src.Discard(1); err != nil {
			return 0, err
		}
		start, err = p.src.Peek(4)
	}
	if len(start) == 0 {
		return 0, err
	}
	if err := checkSupported(start); err != nil {
		return 0, err
	}
	k := detectCompression(start)
	if p.prev != unknown && k != p.prev && p.last != '\n' {
		b[0] = '\n' // a new file starts a new line
		return 1, nil
	}
	return 0, p.open(k)
}

// checkSupported returns an error if start is the magic number of an unsupported format.
func checkSupported(start []byte) error {
	for _, o := range unsupported {
		if bytes.HasPrefix(start, o.magic) {
			return fmt.Errorf("%w %s: decompress the file first, for example with %s", ErrCompression, o.name, o.command)
		}
	}
	return nil
}

func detectCompression(start []byte) compression {
	switch {
	case bytes.HasPrefix(start, gzipMagic):
		return gzipped
	case bytes.HasPrefix(start, zstdMagic):
		return zstandard
	}
	return plain
}

func (p *decompressor) open(k compression) (err error) {
	p.cur, p.prev = k, k
	switch k {
	case gzipped:
		if p.gzip == nil {
			p.gzip, err = gzip.NewReader(p.src)
		} else {
			err = p.gzip.Reset(p.src)
		}
		if err == io.EOF { // the header is truncated
			return io.ErrUnexpectedEOF
		} else if err != nil {
			return err
		}
		p.gzip.Multistream(false)
	case zstandard:
		p.tail.r = p.src
		if p.zstd == nil {
			p.zstd, err = zstd.NewReader(&p.tail, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
			return err
		}
		return p.zstd.Reset(&p.tail)
	}
	return nil
}

// readPlain reads plain text up to the next compressed part. That part may start at any offset,
// because text never contains the magic numbers.
func (p *decompressor) readPlain(b []byte) (int, error) {
	const maxMagic = 4
	_, err := p.src.Peek(maxMagic)
	ahead, _ := p.src.Peek(p.src.Buffered())
	if len(ahead) == 0 {
		return 0, err
	}
	ahead = ahead[:min(len(ahead), len(b)+maxMagic-1)]
	end, found := indexCompressed(ahead)
	if found && end == 0 {
		p.cur = unknown
		return 0, nil
	}
	if !found && err == nil {
		end = len(ahead) - maxMagic + 1 // the remaining bytes may start a magic number
	}
	n := copy(b, ahead[:end])
	_, err = p.src.Discard(n)
	return n, err
}

// indexCompressed returns the offset of the first compressed part in text, or len(text) and false.
func indexCompressed(text []byte) (int, bool) {
	at, found := len(text), false
	// In a gzip header, the magic number is followed by method 8 (deflate) and by flags whose top
	// three bits are zero.
	for from := 0; ; {
		i := bytes.Index(text[from:], gzipMagic)
		if i < 0 || from+i+3 >= len(text) {
			break
		}
		if from += i; text[from+2] == 8 && text[from+3]&0xe0 == 0 {
			at, found = from, true
			break
		}
		from++
	}
	if i := bytes.Index(text[:at], zstdMagic); i >= 0 {
		return i, true
	}
	return at, found
}

func (p *decompressor) close() {
	if p.zstd != nil {
		p.zstd.Close()
	}
}

// A tailReader remembers the last four bytes read from r, and the last error other than io.EOF.
type tailReader struct {
	r    io.Reader
	last [4]byte
	err  error
}

func (t *tailReader) Read(b []byte) (int, error) {
	n, err := t.r.Read(b)
	if n >= len(t.last) {
		copy(t.last[:], b[n-len(t.last):n])
	} else {
		copy(t.last[:], t.last[n:])
		copy(t.last[len(t.last)-n:], b[:n])
	}
	if err != io.EOF {
		t.err = err
	}
	return n, err
}
