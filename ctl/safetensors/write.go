package safetensors

import (
	"cmp"
	"context"
	"io"
	"iter"
	"sync"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/dcp"
	"strake/internal/errs"
)

// These bound the memory of an export. A range takes up to six times its size, if it is converted from float64
// and joined.
const (
	rangeBytes    = 4 << 20
	rangesPerFile = 4 // in flight, for each of the files that a directory takes at once
	importWorkers = 12
)

// datasetHints replace the hints of an import, which name its flags.
var datasetHints = map[errs.Kind]string{
	errs.AlreadyExists: "export under a new tag, or first remove this one with `strake dataset rm`",
	errs.Conflict:      "export to another dataset",
	errs.LeaseHeld:     "wait for the other writer; if it was killed, its lease expires within seconds",
}

// WriteDirectory writes the model into a new or empty directory. No file has its name before all are durable, and
// the index appears last. progress is called with each further part of Bytes, by one goroutine at a time.
// Errors: AlreadyExists, Busy, and those of the cell and the file system.
func (m *Model) WriteDirectory(ctx context.Context, dir string, progress func(int64)) error {
	out := &output{Model: m, progress: progress}
	var names []string
	for _, f := range m.Files {
		names = append(names, f.Name)
	}
	return dcp.WriteFiles(ctx, dir, names, func(ctx context.Context, i int, w io.Writer) error { return out.stream(ctx, m.Files[i], w) })
}

// WriteDataset stores the model as the dataset name, which is volume@tag. The tag is created last. progress is as
// for WriteDirectory. Errors: those of [dataset.Import].
func (m *Model) WriteDataset(ctx context.Context, cell *client.Cell, name string, progress func(int64)) error {
	source := dataset.Tree("the model", &output{Model: m, progress: progress})
	_, err := dataset.Import(ctx, cell, name, dataset.ImportOptions{Workers: importWorkers}, source)
	if hint, found := datasetHints[errs.KindOf(err)]; found {
		return &errs.Error{Kind: errs.KindOf(err), Hint: hint, Cause: err}
	}
	return err
}

// output is a model that is being written. It implements [dataset.Remote].
type output struct {
	*Model
	mu       sync.Mutex
	progress func(int64) // called with mu held
}

func (o *output) readAt(ctx context.Context, f *File, p []byte, offset int64) error {
	if err := o.joiner.readAt(ctx, f, p, offset); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.progress(int64(len(p)))
	return nil
}

// stream writes a file. Each range has a goroutine, which computes it and then waits until the previous
// one is written.
func (o *output) stream(ctx context.Context, f *File, w io.Writer) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(rangesPerFile)
	last := make(chan struct{})
	close(last)
	for offset := int64(0); offset < f.Bytes && running.Err() == nil; offset += rangeBytes {
		previous, written := last, make(chan struct{})
		last = written
		group.Go(func() error {
			p, release := o.joiner.borrow(min(rangeBytes, f.Bytes-offset))
			defer release()
			if err := o.readAt(running, f, p, offset); err != nil {
				return err
			}
			select {
			case <-previous:
			case <-running.Done():
				return running.Err()
			}
			if _, err := w.Write(p); err != nil {
				return err
			}
			close(written)
			return nil
		})
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

// Files implements [dataset.Remote].
func (o *output) Files(context.Context) iter.Seq2[dataset.RemoteFile, error] {
	return func(yield func(dataset.RemoteFile, error) bool) {
		for _, f := range o.Model.Files {
			read := func(ctx context.Context, p []byte, offset int64) error { return o.readAt(ctx, f, p, offset) }
			if !yield(dataset.RemoteFile{Name: f.Name, Size: f.Bytes, ModTime: o.savedAt, ReadAt: read}, nil) {
				return
			}
		}
	}
}

// CheckUnchanged implements [dataset.Remote]. The data of a checkpoint is in snapshots, which never change.
func (o *output) CheckUnchanged(context.Context) error { return nil }
