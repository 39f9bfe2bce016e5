package dataset

import (
	"archive/zip"
	"bufio"
	"compress/bzip2"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding/charmap"

	"strake/client/dataset/internal/extsort"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/internal/errs"
)

// Numbers from the zip specification that archive/zip has no names for.
const (
	zipBzip2       = 12
	zipEncrypted   = 1 // a flag
	zipUnicodePath = 0x7075
	zipMadeOnUnix  = 3
	zipMadeOnMacOS = 19
)

// spoolZip reads a zip archive from a stream. Its list of members is at its end, so it goes
// through a temporary file.
func spoolZip(r io.Reader, tempDir string, add func(item) error) error {
	f, err := extsort.TempFile(tempDir)
	var size int64
	if err == nil {
		defer f.Close()
		size, err = io.Copy(f, r)
	}
	if errs.KindOf(err) == errs.Internal {
		return &errs.Error{Op: "copy the zip archive to a temporary file", Kind: errs.KindOf(hostError(err)), Cause: err,
			Hint: "set TMPDIR to a directory with room for the archive"}
	} else if err != nil {
		return err
	}
	return readZip(f, size, add)
}

// readZip calls add for every member of a zip archive.
func readZip(r io.ReaderAt, size int64, add func(item) error) error {
	if kind := packed.ClassifyZip(r, size); kind == packed.SplitZip {
		return errs.New(errs.InvalidArgument, "", "the zip archive is split into several files").
			WithHint("join them with `zip -s 0 NAME.zip --out whole.zip`, and import that")
	} else if kind == packed.ConcatenatedZip {
		return errs.New(errs.InvalidArgument, "", "the zip archive is concatenated with another, or truncated").
			WithHint("name each complete zip file as a source of its own")
	}
	z, err := zip.NewReader(r, size)
	var host *fs.PathError
	if errors.As(err, &host) {
		return hostError(err)
	} else if err != nil && err != zip.ErrInsecurePath { // checkName decides about paths
		return errs.New(errs.Corrupt, "", "the zip archive is truncated or corrupt: its list of members cannot be read").
			WithHint("get a complete copy; join the parts of a split archive with `zip -s 0`")
	}
	z.RegisterDecompressor(zip.Deflate, flate.NewReader)
	z.RegisterDecompressor(zipBzip2, func(r io.Reader) io.ReadCloser { return io.NopCloser(bzip2.NewReader(bufio.NewReader(r))) })
	z.RegisterDecompressor(zstd.ZipMethodWinZip, zstd.ZipDecompressor())
	for _, f := range z.File {
		m := &zipMember{file: f, name: zipName(f)}
		if err := m.pass(add); err != nil {
			return err
		}
	}
	return nil
}

// zipMember reads a member's data. It opens the member on first use, so an unreadable member does no harm
// if it is excluded.
type zipMember struct {
	file *zip.File
	name string
	data io.ReadCloser
}

func (m *zipMember) pass(add func(item) error) error {
	defer func() {
		if m.data != nil {
			m.data.Close()
		}
	}()
	it, err := m.item()
	if err == nil {
		err = add(it)
	}
	if err == nil && m.data != nil {
		_, err = io.Copy(io.Discard, m) // the end of the data is where its checksum is verified
	}
	return err
}

func (m *zipMember) item() (item, error) {
	mode := m.file.Mode()
	it := item{name: m.name, Value: index.Value{Mode: int64(mode.Perm()), Time: m.file.Modified.Unix()}}
	isDir := mode.IsDir() || strings.HasSuffix(m.name, "/")
	if !madeOnUnix(m.file) || it.Mode == 0 {
		it.Mode = 0o644
		if isDir {
			it.Mode = 0o755
		}
	}
	switch {
	case isDir:
		it.Mode |= index.TypeDir
	case mode.Type() == fs.ModeSymlink:
		target, err := io.ReadAll(io.LimitReader(m, MaxNameBytes+1))
		it.Mode, it.Target = it.Mode|index.TypeSymlink, string(target)
		return it, err
	default: // also a FIFO, which is how zip records standard input
		it.Mode, it.Size, it.stream = it.Mode|index.TypeFile, int64(min(m.file.UncompressedSize64, math.MaxInt64)), m
	}
	return it, nil
}

func (m *zipMember) Read(p []byte) (n int, err error) {
	const hint = "unpack the archive and import the directory"
	if m.data == nil {
		if m.file.Flags&zipEncrypted != 0 {
			return 0, errs.New(errs.InvalidArgument, "", "%s is encrypted", quote(m.name)).WithHint(hint)
		}
		m.data, err = m.file.Open()
	}
	if err == nil {
		n, err = m.data.Read(p)
	}
	var host *fs.PathError
	switch {
	case err == nil || err == io.EOF && m.data != nil:
		return n, err
	case err == zip.ErrAlgorithm:
		return n, errs.New(errs.InvalidArgument, "", "%s uses the zip compression method %d, which is not supported", quote(m.name), m.file.Method).WithHint(hint)
	case errors.As(err, &host):
		return n, hostError(err)
	}
	return n, errs.New(errs.Corrupt, "", "the zip archive is corrupt in %s: %v", quote(m.name), err).
		WithHint("get an intact copy, then run the same import again")
}

func madeOnUnix(f *zip.File) bool {
	system := f.CreatorVersion >> 8
	return system == zipMadeOnUnix || system == zipMadeOnMacOS
}

// zipName returns a member's name in UTF-8, with slashes. Windows tools may write code page 437
// and backslashes.
func zipName(f *zip.File) string {
	name, found := unicodePath(f)
	if !found {
		name = f.Name
	}
	if madeOnUnix(f) {
		return name
	}
	if !utf8.ValidString(name) {
		name, _ = charmap.CodePage437.NewDecoder().String(name) // every byte has a character
	}
	return strings.ReplaceAll(name, `\`, "/")
}

// unicodePath returns the name in Info-ZIP's extra field: a version, a checksum of the plain name, and the text.
func unicodePath(f *zip.File) (string, bool) {
	order := binary.LittleEndian
	for extra := f.Extra; len(extra) >= 4; {
		field := extra[4:min(len(extra), 4+int(order.Uint16(extra[2:])))]
		if order.Uint16(extra) == zipUnicodePath && len(field) > 5 && field[0] == 1 && order.Uint32(field[1:]) == crc32.ChecksumIEEE([]byte(f.Name)) {
			return string(field[5:]), true
		}
		extra = extra[4+len(field):]
	}
	return "", false
}
