package iotrace

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"errors"
	"io"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"strake/internal/errs"
)

// Magic begins a trace in strake's own format.
const Magic = "STRKTRAC"

const (
	bufferBytes   = 256 << 10
	magicBytes    = 8
	tarMagicAt    = 257
	gzipMagic     = "\x1f\x8b"
	zstdMagic     = "\x28\xb5\x2f\xfd"
	bzip2Magic    = "BZh"
	maxZstdWindow = 32 << 20
)

// input is a decompressed trace. A truncated compressed stream ends with io.EOF.
type input struct {
	r     io.Reader
	close func()
	cut   bool
	err   error // every read after a failed one fails in the same way
}

func decompress(r io.Reader) (*input, error) {
	raw := bufio.NewReaderSize(r, bufferBytes)
	head, err := raw.Peek(magicBytes)
	if err != nil && err != io.EOF {
		return nil, err
	}
	in := &input{r: raw, close: func() {}}
	switch {
	case hasPrefix(head, gzipMagic):
		z, err := gzip.NewReader(raw)
		in.r, in.err = z, in.translate(err)
	case hasPrefix(head, zstdMagic), hasPrefix(head, "\x50\x2a\x4d\x18"): // pzstd starts with a skippable frame
		z, err := zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		in.r, in.close = z, z.Close
	case hasPrefix(head, bzip2Magic):
		in.r = bzip2.NewReader(raw)
	}
	return in, nil
}

// Read implements io.Reader.
func (in *input) Read(p []byte) (n int, err error) {
	if in.err == nil {
		n, err = in.r.Read(p)
		in.err = in.translate(err)
	}
	return n, in.err
}

func (in *input) translate(err error) error {
	switch {
	case err == nil || err == io.EOF:
		return err
	case errors.Is(err, io.ErrUnexpectedEOF):
		in.cut = true
		return io.EOF
	case errors.Is(err, zstd.ErrWindowSizeExceeded), errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return errs.New(errs.TooLarge, "decompress", "its zstd window exceeds %d MiB", maxZstdWindow>>20).
			WithHint("use `zstd -dc --long=31 FILE | strake profile -`")
	case errs.KindOf(err) == errs.Internal: // the source's own errors have a kind
		return errs.As(err, errs.Corrupt, "decompress")
	}
	return err
}

// refuseBinary names the binary formats that people mistake for a readable trace.
func refuseBinary(head []byte) error {
	refuse := func(what, hint string) error {
		return errs.New(errs.InvalidArgument, "", "it is %s", what).WithHint("%s", hint)
	}
	switch {
	case hasPrefix(head, "\xfd7zXZ"):
		return refuse("compressed with xz, which is not supported", "use `xz -dc FILE | strake profile -`")
	case hasPrefix(head, "PK\x03\x04"):
		return refuse("a zip archive", "use `unzip -p FILE | strake profile -`")
	case hasPrefix(head, "\x04\x22\x4d\x18"):
		return refuse("compressed with lz4, which is not supported", "use `lz4 -dc FILE | strake profile -`")
	case hasPrefix(head, "7z\xbc\xaf"):
		return refuse("a 7z archive", "use `7z x -so FILE | strake profile -`")
	case len(head) > tarMagicAt && (hasPrefix(head[tarMagicAt:], "ustar\x00") || hasPrefix(head[tarMagicAt:], "ustar  \x00")):
		return refuse("a tar archive", "use `tar -xOf FILE MEMBER | strake profile -`")
	case hasPrefix(head, gzipMagic), hasPrefix(head, zstdMagic), hasPrefix(head, bzip2Magic):
		return refuse("compressed twice", "decompress it once, as in `gzip -dc FILE | strake profile -`")
	case len(head) > 3 && (hasPrefix(head[1:], "tae") && head[0] < ' ' || hasPrefix(head, "eat") && head[3] < '\t'):
		return refuse("blktrace's binary output", "use `blkparse -i FILE | strake profile -`")
	}
	return nil
}

// decodeText returns text as UTF-8 without a byte order mark. Windows tools write UTF-16.
func decodeText(r io.Reader, head []byte) io.Reader {
	var fallback transform.Transformer = transform.Nop
	switch {
	case len(head) < 4:
	case head[0] != 0 && head[1] == 0 && head[2] != 0 && head[3] == 0:
		fallback = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder()
	case head[0] == 0 && head[1] != 0 && head[2] == 0 && head[3] != 0:
		fallback = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder()
	}
	return transform.NewReader(r, unicode.BOMOverride(fallback))
}

func hasPrefix(b []byte, prefix string) bool { return bytes.HasPrefix(b, []byte(prefix)) }
