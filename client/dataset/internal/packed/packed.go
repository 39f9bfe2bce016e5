package packed

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"io"
	"path"
	"strings"

	"strake/client/dataset/internal/tarfmt"
	"strake/internal/errs"
	"strake/internal/tarzip"
)

// The first bytes of compressed files.
const (
	gzipMagic  = "\x1f\x8b"
	zstdMagic  = "\x28\xb5\x2f\xfd"
	bzip2Magic = "BZh"
	xzMagic    = "\xfd7zXZ"
)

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
	plain, err := Decompress(in, DefaultWindow)
	if err == nil && plain != nil {
		defer plain.Close()
		in = bufio.NewReader(plain)
	}
	var head []byte
	if err == nil {
		head, err = in.Peek(tarfmt.Block)
	}
	if err != nil && err != io.EOF {
		isDamaged := errs.KindOf(err) == errs.Internal // and not merely beyond what the decoder supports
		_, compressed := PlainName(name)
		return isDamaged && compressed, source.err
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

// PlainName returns the name that a compressed file has once it is decompressed. It returns any
// other name as it is.
func PlainName(name string) (plain string, compressed bool) {
	if strings.HasPrefix(path.Base(name), ".") { // Hidden files include macOS's ._NAME.gz, which is not compressed.
		return name, false
	}
	switch suffix := path.Ext(name); strings.ToLower(suffix) {
	case ".gz", ".gzip", ".zst", ".zstd", ".bz2", ".xz":
		return strings.TrimSuffix(name, suffix), true
	case ".tgz", ".tbz", ".tbz2", ".txz", ".tzst":
		return strings.TrimSuffix(name, suffix) + ".tar", true
	}
	return name, false
}

// IsCompressed reports whether the first bytes of a file match a format that Decompress reads.
func IsCompressed(head []byte) bool {
	starts := func(magic string) bool { return bytes.HasPrefix(head, []byte(magic)) }
	isBzip2 := starts(bzip2Magic) && len(head) > 4 && bytes.HasPrefix(head[4:], []byte("1AY&SY")) // Text may start with BZh.
	return isBzip2 || starts(gzipMagic) || isZstd(head) || starts(xzMagic)
}

// isZstd reports whether a file starts with a frame of zstd, which may be any of the 16 skippable kinds.
func isZstd(head []byte) bool {
	return len(head) >= 4 && (string(head[:4]) == zstdMagic || head[0]&0xf0 == 0x50 && string(head[1:4]) == "\x2a\x4d\x18")
}
