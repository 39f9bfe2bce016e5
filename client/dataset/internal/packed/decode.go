package packed

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"
	"github.com/ulikunitz/xz/lzma"

	"strake/client/dataset/internal/tarfmt"
	"strake/internal/errs"
)

// A Window limits the window of zstd and the dictionary of xz, and so a decoder's memory.
type Window int64

const (
	// DefaultWindow is also the default limit of the zstd command.
	DefaultWindow Window = 128 << 20
	// LargeWindow admits what `zstd --long=31` writes.
	LargeWindow Window = 2 << 30
)

// After a stream, a decoder reads this many bytes to see whether another stream follows.
const (
	gzipHeaderBytes = 10
	zstdMagicBytes  = 4
	bzip2MagicBytes = 2
)

const (
	inputBuffer = 64 << 10
	// errBzip2Magic is how compress/bzip2 reports bytes after a stream that do not start another.
	errBzip2Magic = bzip2.StructuralError("bad magic value in continuation file")
)

// Decompress returns a decoder for r, or nil if r is not compressed. The decoder reads concatenated
// streams, and ignores zeros after the last. It returns io.EOF only after a complete stream. Its errors
// for a window that is too large, and for an unsupported filter, have a kind and a hint.
func Decompress(r *bufio.Reader, window Window) (io.ReadCloser, error) {
	head, err := r.Peek(tarfmt.Block)
	if err != nil && err != io.EOF {
		return nil, err
	}
	starts := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	d := &decoder{source: &tailReader{r: r}, window: window, head: bytes.Clone(head), close: func() {}}
	d.in = bufio.NewReaderSize(d.source, inputBuffer)
	switch {
	case hasTarMagic(head): // a member's name may start like any magic
		return nil, nil
	case starts(gzipMagic):
		d.source.padding, d.noStream = gzipHeaderBytes, gzip.ErrHeader
		d.plain, err = gzip.NewReader(d.in)
	case isZstd(head):
		d.source.padding, d.noStream = zstdMagicBytes, zstd.ErrMagicMismatch
		var z *zstd.Decoder
		z, err = zstd.NewReader(d.in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(uint64(window)))
		d.plain, d.close = z, z.Close
	case starts(bzip2Magic):
		d.source.padding, d.noStream = bzip2MagicBytes, errBzip2Magic
		d.plain, err = bzip2.NewReader(d.in), nil
	case starts(xzMagic):
		d.plain, err = xz.ReaderConfig{DictCap: int(window)}.NewReader(d.in)
	default:
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

// decoder decides whether a library's decoder stopped at the proper end of its input.
//
// For gzip, zstd and bzip2, the source appends as many zeros as the library reads after a stream. Every
// intact input then ends in the same way, whether or not it has zeros of its own: the library reports
// noStream. A truncated stream uses up some of those zeros, and ends with another result.
type decoder struct {
	plain    io.Reader
	close    func()
	in       *bufio.Reader // what plain reads
	source   *tailReader   // what in reads
	noStream error         // nil for xz
	window   Window
	head     []byte
	err      error
}

func (d *decoder) Read(p []byte) (n int, _ error) {
	if d.err != nil {
		return 0, d.err
	}
	n, err := d.plain.Read(p)
	if err != nil {
		d.err = d.explain(err)
	}
	return n, d.err
}

func (d *decoder) Close() error {
	d.close()
	return nil
}

func (d *decoder) explain(err error) error {
	var dictionary *lzma.ErrDictSize
	switch {
	case d.noStream != nil && errors.Is(err, d.noStream):
		return d.skipZeros()
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded), errors.As(err, &dictionary):
		return d.errWindow()
	case strings.HasPrefix(err.Error(), "xz:") && strings.Contains(err.Error(), "filter"): // the library has no types for these
		return errs.New(errs.InvalidArgument, "", "it uses %s, and only LZMA2 without other filters is supported", xzFilter(d.head)).
			WithHint("unpack it with `xz -d` first")
	case d.in.Buffered() < d.source.appended: // The library took some of the appended zeros for data.
		return io.ErrUnexpectedEOF
	case err != io.EOF && err != io.ErrUnexpectedEOF:
		return err
	case d.noStream == nil && d.source.endsWithXZFooter(): // The library takes a cut between two blocks for the end.
		return io.EOF
	}
	return io.ErrUnexpectedEOF
}

// skipZeros returns io.EOF if only zeros follow the last stream.
func (d *decoder) skipZeros() error {
	end := d.source.offset - int64(d.in.Buffered()) - int64(d.source.padding)
	if _, err := io.Copy(io.Discard, d.in); err != nil {
		return err
	}
	if d.source.dataEnd > end {
		return fmt.Errorf("the compressed data is followed by other data at byte %d", end)
	}
	return io.EOF
}

func (d *decoder) errWindow() error {
	err := errs.New(errs.TooLarge, "", "it needs a window of more than %d MiB to decompress", d.window>>20)
	if d.window < LargeWindow {
		return err.WithHint("add --large-window, which allows windows of up to 2 GiB")
	}
	return err.WithHint("unpack it first")
}

// xzFilter describes the first filter of a file's first block.
func xzFilter(head []byte) string {
	const flagsAt = 13 // after the stream's header and the size of the block's header
	const other = "an unknown xz filter"
	if len(head) <= flagsAt {
		return other
	}
	fields := bytes.NewReader(head[flagsAt+1:])
	for _, hasSize := range []byte{0x40, 0x80} {
		if head[flagsAt]&hasSize != 0 {
			_, _ = binary.ReadUvarint(fields) // An error shows in the next field.
		}
	}
	names := map[uint64]string{3: "delta", 4: "x86", 5: "powerpc", 6: "ia64", 7: "arm", 8: "armthumb", 9: "sparc", 10: "arm64", 11: "riscv"}
	if id, err := binary.ReadUvarint(fields); err == nil && names[id] != "" {
		return "the xz filter " + names[id]
	}
	return other
}
