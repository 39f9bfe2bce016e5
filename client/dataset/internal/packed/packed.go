package packed

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/bzip2"
	"errors"
	"io"
	"path"
	"regexp"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	"strake/client/dataset/internal/tarfmt"
	"strake/internal/tarzip"
)

// maxZstdWindow bounds the decoder's memory. It is also the zstd command's default limit.
const maxZstdWindow = 128 << 20

// The first bytes of compressed files.
const (
	gzipMagic  = "\x1f\x8b"
	zstdMagic  = "\x28\xb5\x2f\xfd"
	pzstdMagic = "\x50\x2a\x4d\x18" // pzstd starts with a skippable frame.
	bzip2Magic = "BZh"
	xzMagic    = "\xfd7zXZ"
)

var compressedSuffix = regexp.MustCompile(`(?i)\.(gz|zstd?|bz2|xz)$`)

// IsArchive reports whether a file's members are imported, rather than the file itself. A file that is
// named like an archive counts as one, so that a damaged archive is refused rather than stored. A tar
// counts whatever its name. A zip file with another name, such as a PyTorch model, does not count.
func IsArchive(name string, r io.Reader) (bool, error) {
	source := &watched{r: r}
	in := bufio.NewReader(source)
	if tarzip.Match(name) {
		head, _ := in.Peek(tarfmt.Block)
		return !IsZip(head) || strings.EqualFold(path.Ext(name), ".zip"), source.err
	}
	plain, err := Decompress(in)
	if err == nil && plain != nil {
		defer plain.Close()
		in = bufio.NewReader(plain)
	}
	var head []byte
	if err == nil {
		head, err = in.Peek(tarfmt.Block)
	}
	if err != nil && err != io.EOF {
		return compressedSuffix.MatchString(name), source.err
	}
	if hasTarMagic(head) {
		return true, nil
	}
	_, err = tar.NewReader(bytes.NewReader(head)).Next() // the oldest format has only a checksum
	return err == nil || errors.Is(err, tar.ErrInsecurePath), source.err
}

// watched records a reader's own error, to distinguish it from an error of the decoder on top of it.
type watched struct {
	r   io.Reader
	err error
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.r.Read(p)
	if err != nil && err != io.EOF {
		w.err = err
	}
	return n, err
}

func hasTarMagic(head []byte) bool {
	return len(head) == tarfmt.Block && string(head[257:262]) == "ustar"
}

// Decompress returns a decoder for r, or nil if r is not compressed.
func Decompress(r *bufio.Reader) (io.ReadCloser, error) {
	head, err := r.Peek(tarfmt.Block)
	if err != nil && err != io.EOF {
		return nil, err
	}
	starts := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	switch {
	case hasTarMagic(head): // a member's name may start like any magic
		return nil, nil
	case starts(gzipMagic):
		return gzip.NewReader(r)
	case starts(zstdMagic), starts(pzstdMagic):
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	case starts(bzip2Magic):
		return io.NopCloser(bzip2.NewReader(r)), nil
	case starts(xzMagic):
		d, err := xz.NewReader(r)
		return io.NopCloser(d), err
	}
	return nil, nil
}

var shortTarSuffix = regexp.MustCompile(`(?i)\.t(gz|bz2?|xz|zst)$`)

// PlainName returns the name that a compressed file has once it is decompressed. It returns any
// other name as it is.
func PlainName(name string) (plain string, compressed bool) {
	suffix := path.Ext(name)
	switch {
	case strings.HasPrefix(path.Base(name), "."): // Hidden files include macOS's ._NAME.gz, which is not compressed.
		return name, false
	case compressedSuffix.MatchString(suffix):
		return strings.TrimSuffix(name, suffix), true
	case shortTarSuffix.MatchString(suffix):
		return strings.TrimSuffix(name, suffix) + ".tar", true
	}
	return name, false
}

// IsCompressed reports whether the first bytes of a file match a format that Decompress reads.
func IsCompressed(head []byte) bool {
	starts := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	isBzip2 := starts(bzip2Magic) && len(head) > 4 && bytes.HasPrefix(head[4:], []byte("1AY&SY")) // Text may start with BZh.
	return isBzip2 || starts(gzipMagic) || starts(zstdMagic) || starts(pzstdMagic) || starts(xzMagic)
}
