package dataset

import (
	"context"
	"io"
	"iter"
	"strings"
	"sync"
	"time"

	"strake/client/dataset/internal/index"
)

// remoteReads is how many remote files one worker reads at once, to hide their latency.
const remoteReads = 8

// Remote is a tree of files on another system, such as an object store.
type Remote interface {
	// Files lists the files. An error ends the sequence.
	Files(ctx context.Context) iter.Seq2[RemoteFile, error]
	// CheckUnchanged is called after all files were read, and fails if the tree has changed.
	CheckUnchanged(ctx context.Context) error
}

// remoteArchive is a Remote whose only file is an archive. Its members are imported, unless it is
// stored whole.
type remoteArchive interface {
	OpenArchive(context.Context) io.ReadCloser
}

// RemoteFile is a regular file, or a directory if its name ends in a slash. Its functions are
// called concurrently.
type RemoteFile struct {
	Name    string
	Size    int64
	ModTime time.Time
	// ReadAt fills p, or fails.
	ReadAt func(ctx context.Context, p []byte, offset int64) error
	// Matches, if not nil, reports whether the given data matches the file's checksum. A
	// resumed import then does not read the file again.
	Matches func(data io.Reader) bool
}

// Tree returns the input for a remote tree. The label names it in errors.
func Tree(label string, r Remote) Input { return Input{label: label, remote: r} }

// OpenTar is like Tar for a stream that is opened when the import reaches it, and then closed.
func OpenTar(label string, open func(context.Context) io.ReadCloser) Input {
	return Input{label: label, open: open}
}

func eachRemote(ctx context.Context, r Remote, add func(item) error) error {
	_, single := r.(interface{ SingleFile() })
	for f, err := range r.Files(ctx) {
		it := item{name: f.Name, single: single, Value: index.Value{Mode: index.TypeDir | 0o755, Time: f.ModTime.Unix()}}
		if !strings.HasSuffix(f.Name, "/") {
			it.Mode, it.Size, it.readAt, it.matches, it.remote = index.TypeFile|0o644, f.Size, f.ReadAt, f.Matches, true
		}
		if err == nil {
			err = add(it)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// preferStored makes an item read its data from the volume, if an interrupted import has stored
// all of it at offset. No part of the file is written before that is decided.
func (im *importer) preferStored(it item, offset int64) item {
	var once sync.Once
	var stored bool
	fetch := it.readAt
	it.readAt = func(ctx context.Context, p []byte, at int64) error {
		read := func(p []byte, at int64) error { return readAt(ctx, im.target.vol, p, at) }
		once.Do(func() {
			stored = it.matches(io.NewSectionReader(&window{read: read, end: offset + it.Size}, offset, it.Size))
		})
		if stored {
			return read(p, offset+at)
		}
		return fetch(ctx, p, at)
	}
	return it
}
