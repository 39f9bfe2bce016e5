package datasetmount

import (
	"context"
	"log/slog"
	"time"

	"strake/client/dataset"
	"strake/files/fusemount"
	"strake/internal/errs"
)

// Options configure Start.
type Options struct {
	// Name is the source that the mount table shows.
	Name string
	// Root is the directory of the dataset to mount; "" is all of it. A symbolic link from there
	// to another part of the dataset appears as its target.
	Root string
	// Timeout, if positive, fails a request with EIO once it has waited that long. Without one, a
	// request waits as long as the dataset's Source does, unless its process is killed.
	Timeout time.Duration
	// ReadAhead is how many bytes the kernel reads ahead, and around each page fault in a mapped file: a
	// multiple of 4 KiB, up to 1 MiB. 0 is 256 KiB, or 1 MiB if model files such as safetensors and
	// GGUF make up most of the bytes. Without root, it is at most 128 KiB.
	ReadAhead int64
	// AllowOther lets other users read the files whose modes permit it.
	AllowOther bool
	// OwnerOnly closes the top directory to all but root and the process's real user. It is for a
	// process that mounts as root for that user, which needs AllowOther.
	OwnerOnly bool
	// Logger reports the cause of each EIO. Nil discards it.
	Logger *slog.Logger
	// Stalls, if not nil, receives the time in which at least one request was waiting.
	Stalls interface{ ReportStall(time.Duration) }
	// Connection, if not nil, lets other processes take the mount over.
	Connection *fusemount.Connection
}

// Mount is a mounted dataset.
type Mount struct{ m *fusemount.Mount }

// Start mounts d on dir, which it creates if necessary, and returns when the mount works.
// Without root it needs fusermount3 or fusermount. d must stay readable until Done.
func Start(d *dataset.Dataset, dir string, o Options) (*Mount, error) {
	v, err := newView(d, o)
	if err != nil {
		return nil, errs.Wrap(err, "mount on %s", dir)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	fs := newFileSystem(context.Background(), v, o)
	options := fusemount.Options{Name: o.Name, ReadAhead: o.ReadAhead, AllowOther: o.AllowOther, Logger: o.Logger, Connection: o.Connection}
	options.LargeReadAhead = o.ReadAhead == 0 && v.mostlyModels(o.Timeout)
	m, err := fusemount.Start(fs, dir, options, fs.requests.Close)
	if err != nil {
		return nil, err
	}
	return &Mount{m}, nil
}

// Dir returns the absolute path of the mount point.
func (m *Mount) Dir() string { return m.m.Dir() }

// Done is closed when the file system is unmounted, by anyone, and its last file is closed.
func (m *Mount) Done() <-chan struct{} { return m.m.Done() }

// Unmount removes the mount from the directory tree. Files that are open stay readable; Done is closed once
// the last of them is closed.
func (m *Mount) Unmount() error { return m.m.Unmount() }
