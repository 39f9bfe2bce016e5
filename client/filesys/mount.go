package filesys

import (
	"context"
	"time"

	"strake/client"
	"strake/files/fusemount"
	"strake/files/mount"
)

// reportTimeout bounds the wait for the audit log's entry of a mount.
const reportTimeout = 2 * time.Second

// MountOptions configure FS.Mount.
type MountOptions struct {
	ReadOnly bool
	// Timeout, if positive, fails a request with EIO once it has waited that long.
	Timeout time.Duration
	// ReadAhead is how many bytes the kernel reads ahead: a multiple of 4 KiB, up to 1 MiB. 0 is 256 KiB.
	ReadAhead int64
	// CacheNames lets the kernel use names and attributes for that long, up to an hour, without asking the
	// mount. Other nodes' changes then become visible within a second, and an open sees them immediately. A
	// mount that is cut off from the cell may show stale names for the whole duration. With 0, the kernel
	// caches no name. A snapshot's names are cached indefinitely. The name of a directory is used for a
	// second at most.
	CacheNames time.Duration
	// AllowOther lets other users use the files whose modes permit it.
	AllowOther bool
	// OnlyUser, with AllowOther, closes the top directory to all but root and this user.
	OnlyUser *uint32
}

// Mount is a mounted file system.
type Mount struct{ m *fusemount.Mount }

// Mount mounts the file system on dir, which it creates if necessary, and returns when the mount works. Without
// root it needs fusermount3. The FS must stay open until Done.
//
// The mount is for other processes, and this one should use the methods of FS. A Go program can
// deadlock if it maps a file of its own mount, or starts a child process while it has one open.
// Without root, Mount and Unmount start a child too.
func (f *FS) Mount(dir string, o MountOptions) (*Mount, error) {
	options := fusemount.Options{Name: f.name, ReadAhead: o.ReadAhead, AllowOther: o.AllowOther, Logger: f.log, Writable: !o.ReadOnly,
		Connection: f.connection}
	m, err := mount.Start(f.walker.FS, dir, mount.Options{Timeout: o.Timeout, Stalls: f.cell, OnlyUser: o.OnlyUser, CacheNames: o.CacheNames,
		Options: options, Top: f.top, Inheritance: f.inheritance})
	if err != nil {
		return nil, err
	}
	if !o.ReadOnly && !f.walker.FS.ReadOnly() {
		ctx, cancel := context.WithTimeout(context.Background(), reportTimeout)
		defer cancel()
		_ = f.cell.ReportOpen(ctx, client.OpenReport{ID: f.walker.FS.ID(), Write: true, Via: "mount"}) // the name server reports the first change anyway
	}
	return &Mount{m}, nil
}

// Dir returns the absolute path of the mount point.
func (m *Mount) Dir() string { return m.m.Dir() }

// Done is closed when the file system is unmounted, by anyone, and its last file is closed.
func (m *Mount) Done() <-chan struct{} { return m.m.Done() }

// Unmount removes the mount from the directory tree. Files that are open stay usable; Done is closed once
// the last of them is closed.
func (m *Mount) Unmount() error { return m.m.Unmount() }
