package dataset

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/tarfmt"
	"strake/internal/errs"
)

const archiveBuffer = 256 << 10

// archive reads a stream of tar archives.
type archive struct {
	r    *bufio.Reader
	read int64 // bytes taken from r
	tar  *tar.Reader
	last string // name of the last member, for errors
}

// readArchive calls add for every member of the tar archives, or of the zip archive, in r.
func readArchive(r io.Reader, o *ImportOptions, add func(item) error) error {
	a := &archive{r: bufio.NewReaderSize(r, archiveBuffer)}
	switch head, err := a.r.Peek(tarfmt.Block); {
	case err != nil && err != io.EOF:
		return a.explain(err)
	case len(head) == 0:
		return errs.New(errs.InvalidArgument, "", "the input is empty").WithHint("check the command that produced it")
	case packed.IsZip(head):
		return spoolZip(a.r, o.TempDir, add)
	}
	plain, err := packed.Decompress(a.r, o.window())
	if err != nil {
		return a.explain(err)
	}
	if plain != nil {
		defer plain.Close()
		a.r = bufio.NewReaderSize(plain, archiveBuffer)
	}
	for more := true; more; {
		if err := a.members(add); err != nil {
			return err
		}
		if more, err = a.skipEnd(); err != nil {
			return a.explain(err)
		}
	}
	return nil
}

func (a *archive) Read(p []byte) (int, error) {
	n, err := a.r.Read(p)
	a.read += int64(n)
	return n, err
}

// members reads one archive, up to its end marker.
func (a *archive) members(add func(item) error) error {
	a.tar = tar.NewReader(a)
	for {
		end := tarfmt.Round(a.read)
		h, err := a.tar.Next()
		if err == io.EOF && a.read > end {
			return nil
		} else if err != nil && err != tar.ErrInsecurePath { // checkName decides about paths
			return a.explain(err) // archive/tar accepts a stream that is cut between two members
		}
		a.last = h.Name
		if h.Typeflag != tar.TypeXGlobalHeader && h.Typeflag != typeVolumeLabel {
			it := a.item(h)
			if it.special && h.Size > 0 {
				return errs.New(errs.InvalidArgument, "", "%s has data, but is of the unsupported tar type %q", quote(h.Name), h.Typeflag).
					WithHint("unpack the archive, with `tar xM` if it has several volumes, and import the directory")
			}
			if err := add(it); err != nil {
				return err
			}
		}
		if _, err := io.Copy(io.Discard, a.tar); err != nil {
			return a.explain(err)
		}
	}
}

// GNU member types that archive/tar has no names for.
const (
	typeVolumeLabel = 'V'
	typeDumpDir     = 'D'
)

func (a *archive) item(h *tar.Header) item {
	it := item{name: h.Name, Value: index.Value{Mode: h.Mode & 0o777, Time: h.ModTime.Unix()}}
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeCont, tar.TypeGNUSparse:
		it.Mode, it.Size, it.stream = it.Mode|index.TypeFile, h.Size, memberReader{a}
	case tar.TypeDir, typeDumpDir:
		it.Mode |= index.TypeDir
	case tar.TypeSymlink:
		it.Mode, it.Target = it.Mode|index.TypeSymlink, h.Linkname
	case tar.TypeLink:
		it.hardLink = "/" + h.Linkname // never empty
	default:
		it.special = true
	}
	return it
}

// memberReader reads the current member's data.
type memberReader struct{ a *archive }

func (m memberReader) Read(p []byte) (int, error) {
	n, err := m.a.tar.Read(p)
	if err != nil && err != io.EOF {
		err = m.a.explain(err)
	}
	return n, err
}

// skipEnd skips the zeros after an archive, and reports whether another archive follows.
// Reading to the end also makes a decompressor verify its checksum.
func (a *archive) skipEnd() (more bool, _ error) {
	for {
		block, err := a.r.Peek(tarfmt.Block)
		switch {
		case err != nil && err != io.EOF:
			return false, err
		case len(block) == 0:
			return false, nil
		case isZero(block):
			n, _ := a.r.Discard(len(block))
			a.read += int64(n)
		case bytes.HasPrefix(block, []byte(index.PageMagic)) && !bytes.Contains(block, []byte("ustar\x00")): // an exported dataset
			_, err := io.Copy(io.Discard, a.r)
			return false, err
		default:
			return true, nil
		}
	}
}

// explain turns an error of the tar reader or a decompressor into one for the user.
func (a *archive) explain(err error) error {
	var typed *errs.Error
	var host *fs.PathError
	cut := err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF)
	switch {
	case errors.As(err, &typed), errs.KindOf(err) != errs.Internal:
		return err
	case errors.As(err, &host):
		return hostError(err)
	case a.last == "" && a.read > 0 && (cut || err == tar.ErrHeader):
		return errs.New(errs.InvalidArgument, "", "it is not a tar or zip archive, or its first header is incomplete").
			WithHint("a tar may be compressed with gzip, zstd, bzip2 or xz; to store a file as it is, import it by its path under a name without an archive's suffix, or in a directory")
	}
	where := "at its start"
	if a.last != "" {
		where = "in or after " + quote(a.last)
	}
	if cut {
		return errs.New(errs.Corrupt, "", "the archive is truncated %s, after %d bytes of tar data", where, a.read).
			WithHint("get a complete copy, then run the same import again")
	}
	return errs.New(errs.Corrupt, "", "the archive is corrupt %s: %v", where, err).
		WithHint("get an intact copy, then run the same import again")
}
