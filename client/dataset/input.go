package dataset

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/scan"
	"strake/internal/errnos"
	"strake/internal/errs"
)

// Input is a source of files for Import.
type Input struct {
	label string
	under string

	// If none of these is set, label is a path.
	stream io.Reader
	open   func(context.Context) io.ReadCloser
	remote Remote
	inFS   *fsPath
}

// Path returns the input for a local path. A directory's contents are imported, an archive is read as by
// Tar, and any other file is stored under its base name. A FIFO, a tar, and any file with a tar or zip
// suffix count as archives, but see [ImportOptions.Index].
func Path(name string) Input { return Input{label: name} }

// Tar returns the input for one or more concatenated tar archives, plain or compressed
// with gzip, zstd, bzip2 or xz. It also takes a zip archive, which it copies to a temporary
// file. The label names it in errors.
func Tar(label string, r io.Reader) Input { return Input{label: label, stream: r} }

// Under returns an input whose files go into the given directory of the dataset. A single
// file whose own name is dir stays at the top.
func (in Input) Under(dir string) Input {
	in.under = dir
	return in
}

// item is one member of an input.
type item struct {
	name string
	index.Value
	hardLink string // the earlier member that it duplicates
	special  bool   // a device, FIFO or socket
	single   bool   // it is the whole input

	// A regular file has one of these. The stream is valid until the next item; readAt
	// stays valid and is safe for concurrent use.
	stream io.Reader
	readAt func(ctx context.Context, p []byte, offset int64) error

	fromBase bool                 // it is an entry of the base
	inVolume bool                 // the volume held this member at Offset when the import began
	remote   bool                 // readAt goes over the network
	matches  func(io.Reader) bool // see RemoteFile.Matches
}

// topItem returns the item for a directory that is itself an input. It has no name.
func topItem(info fs.FileInfo) item {
	return item{Value: index.Value{Mode: index.TypeDir | int64(info.Mode().Perm())}}
}

// reader returns the data of an item that has readAt.
func (it item) reader(ctx context.Context) io.Reader {
	read := func(p []byte, offset int64) error { return it.readAt(ctx, p, offset) }
	return io.NewSectionReader(&window{read: read, end: it.Size}, 0, it.Size)
}

// check reports a path that does not exist.
func (in Input) check() error {
	if in.stream != nil || in.open != nil || in.remote != nil {
		return nil
	}
	if in.inFS != nil {
		_, err := fs.Stat(in.inFS.fsys, in.inFS.name)
		return errs.Wrap(fsError(err), "%s", in.label)
	}
	_, err := os.Stat(in.label)
	return hostError(err)
}

// each calls add for every member of the input, in order. It may leave out those for which skip is true.
func (in Input) each(ctx context.Context, o *ImportOptions, skip func(name string, isDir bool) bool, add func(item) error) error {
	switch {
	case in.stream != nil:
		return readArchive(in.stream, o, add)
	case in.open != nil:
		stream := in.open(ctx)
		defer stream.Close()
		return readArchive(stream, o, add)
	case in.inFS != nil:
		return in.inFS.each(ctx, o, skip, add)
	case in.remote != nil:
		if archive, ok := in.remote.(remoteArchive); ok && !o.storesWhole(in.label) {
			return OpenTar(in.label, archive.OpenArchive).each(ctx, o, skip, add)
		}
		return eachRemote(ctx, in.remote, add)
	}
	f, err := os.Open(in.label)
	if err != nil {
		return hostError(err)
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { f.Close() })() // ends a read from a FIFO
	before, err := f.Stat()
	if err != nil {
		return hostError(err)
	}
	if before.IsDir() {
		if err := add(topItem(before)); err != nil {
			return err
		}
		w := walker{workers: o.Workers, dereference: o.Dereference, indexed: o.Index, skip: skip, add: add}
		return w.walk(ctx, in.label, "", before)
	}
	if !before.Mode().IsRegular() {
		return readArchive(f, o, add)
	}
	err = readRegular(f, before, o, add)
	if ctx.Err() == nil {
		if changed := checkUnchanged(f, before); changed != nil {
			return changed // it explains a format error, if there is one
		}
	}
	return err
}

// storesWhole reports whether an input is stored as one file, for the index of samples, even if it is an
// archive.
func (o *ImportOptions) storesWhole(name string) bool {
	return o.Index && scan.KindOf(name) != scan.None
}

// readRegular calls add for the members of an archive, or else for the file itself.
func readRegular(f *os.File, info fs.FileInfo, o *ImportOptions, add func(item) error) error {
	isArchive, err := packed.IsArchive(f.Name(), io.NewSectionReader(f, 0, info.Size()))
	if err != nil {
		return hostError(err)
	}
	if !isArchive || o.storesWhole(f.Name()) {
		it := fileItem(f.Name(), filepath.Base(f.Name()), info)
		it.single = true
		return add(it)
	}
	if strings.EqualFold(filepath.Ext(f.Name()), ".zip") && packed.ClassifyZip(f, info.Size()) != packed.NotZip {
		return readZip(f, info.Size(), add)
	}
	return readArchive(f, o, add)
}

// hostError gives an error of the local file system a kind.
func hostError(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errs.As(err, errs.NotFound, "")
	case errnos.DeniedByOS(err):
		return errs.As(err, errs.PermissionDenied, "")
	}
	return errs.As(err, errs.Unavailable, "")
}
