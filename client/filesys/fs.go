package filesys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"strake/client"
	"strake/client/internal/iofs"
	"strake/files/fusemount"
	"strake/files/mount"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/agent/agentclient"
)

// Options configure Open.
type Options struct {
	// Class is the QoS class of its I/O. It defaults to the Cell's class, or else the file system's.
	Class string
	// Logger reports outages, and changes that were lost. Default: none.
	Logger *slog.Logger
	// Salvage opens what is left of a file system or snapshot whose index is damaged, for reading. It needs no name
	// server. Reading a file fails if the index has lost part of it, and files that have lost their names are in
	// /lost+found.
	Salvage bool
	// NodeCache, if not nil, reads files through the cache of an agent on this machine, whenever there is one.
	NodeCache *NodeCache
	// Internal is for the strake command. Leave it zero. It is unstable: any release may change it.
	Internal InternalOptions
}

// InternalOptions are the options of the strake command's mounts. They are unstable: any release may change them.
type InternalOptions struct {
	// Connection, if not nil, lets other processes take the mount over.
	Connection *fusemount.Connection
	// Subdir, if not empty, is the path of the directory to mount.
	Subdir string
}

// NodeCache says which agent's cache to use.
type NodeCache struct {
	// Addresses are those of the cell, as in client.Config. The agent must serve that cell.
	Addresses string
	// Socket is the agent's socket. Default: STRAKE_AGENT, else the node's agent, else this user's own.
	Socket string
}

// FS is an open file system, with the rights of the process's user. It counts as one node, and is safe for
// concurrent use.
type FS struct {
	walker paths.Walker
	reader *paths.PrefetchReader
	cell   *client.Cell
	name   string
	log    *slog.Logger
	cache  *nodeCache // may be nil
	top    node.Attr  // the subdirectory that its mount shows, or zero
	closed atomic.Bool
	// These are nil unless other processes can take its mount over.
	connection  *fusemount.Connection
	inheritance *mount.Inheritance
}

// Open opens a file system. If name is NAME@SNAPSHOT, it opens that snapshot for reading. The Cell must
// stay open until Close. Errors: client.ErrNotFound, client.ErrInvalidArgument, and client.ErrCorrupt if
// its index is damaged.
func Open(ctx context.Context, cell *client.Cell, name string, o Options) (*FS, error) {
	n, err := layout.ParseVolumeNameIn(cell.Tenant(), name)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "open file system")
	}
	if o.Class != "" {
		cell = cell.ForJob(cell.Job(), o.Class)
	}
	host, _ := os.Hostname()
	f := &FS{cell: cell, name: name, log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}
	f.walker.User = paths.User{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid())}
	groups, _ := os.Getgroups() // on failure, the user merely has fewer rights
	for _, group := range groups {
		f.walker.User.Groups = append(f.walker.User.Groups, uint32(group))
	}
	cfg := node.Config{RT: task.Real, Log: f.log, Cell: cell.Internal().Files(), Name: n, Salvage: o.Salvage,
		Owner: fmt.Sprintf("%s on %s, pid %d", filepath.Base(os.Args[0]), host, os.Getpid())}
	if o.NodeCache != nil && !o.Salvage {
		f.cache = newNodeCache(cell, agentclient.Options{Socket: o.NodeCache.Socket, Cell: o.NodeCache.Addresses, AnyCell: true, SkipPrivate: true,
			Job: cmp.Or(cell.Job(), "mount"), Class: o.Class}, f.log)
		cfg.Cache = f.cache
	}
	f.connection = o.Internal.Connection
	f.inheritance, err = mount.Inherit(f.connection, &cfg)
	if err != nil {
		return nil, err
	}
	f.walker.FS, err = node.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if o.Internal.Subdir != "" {
		f.name += ":" + path.Join("/", o.Internal.Subdir)
		f.top, err = mount.FindSubdirectory(ctx, f.walker, o.Internal.Subdir, f.connection)
		if err != nil {
			_ = f.walker.FS.Close(ctx) // It has no open files.
			return nil, errs.Wrap(err, "mount %s", name)
		}
	}
	f.reader = paths.NewPrefetchReader(f.log)
	if f.cache != nil && !f.walker.FS.Cache() {
		f.cache.Start(ctx, f.walker.FS.ID())
	}
	if damage := f.walker.FS.IndexDamage(); damage != "" {
		f.log.Warn(damage + "; `strake fs check` names the files that are known to be affected")
	}
	return f, nil
}

// Close commits the files that are still open, and ends the node's session. Afterwards, streams and the
// results of [FS.FS] fail with [fs.ErrClosed]. Do not use the other methods either, although not all of them fail.
func (f *FS) Close(ctx context.Context) error {
	f.closed.Store(true)
	if f.cache != nil {
		defer f.cache.Close()
	}
	f.reader.Close()
	return f.walker.FS.Close(ctx)
}

// UsesNodeCache reports whether the FS reads through an agent's cache at present.
func (f *FS) UsesNodeCache() bool { return f.cache != nil && f.cache.Working() }

// Stat describes a path, and follows symbolic links. In this package, the Sys method of an [fs.FileInfo] returns
// a *[syscall.Stat_t] with the owner, group, inode number, mode, size, link count and times.
func (f *FS) Stat(ctx context.Context, name string) (fs.FileInfo, error) {
	a, err := f.walker.Stat(ctx, name, true)
	if err != nil {
		return nil, iofs.PathError("stat", name, err)
	}
	return fileInfo(name, a), nil
}

// ReadDir returns the names in a directory, in order.
func (f *FS) ReadDir(ctx context.Context, name string) (names []string, _ error) {
	for after := ""; ; after = names[len(names)-1] {
		page, more, err := f.walker.List(ctx, name, after)
		for _, e := range page {
			names = append(names, e.Name)
		}
		if !more {
			return names, iofs.PathError("readdir", name, err)
		}
	}
}

// Mkdir creates a directory. No umask applies to perm, which may have the setuid, setgid and sticky bits. As for a new file,
// the parent's default ACL applies.
func (f *FS) Mkdir(ctx context.Context, name string, perm fs.FileMode) error {
	return iofs.PathError("mkdir", name, f.walker.Mkdir(ctx, name, modeBits(perm)))
}

// MkdirAll is like Mkdir, but also creates the missing parents, and succeeds if the directory exists.
// Several nodes may call it for the same path at once.
func (f *FS) MkdirAll(ctx context.Context, name string, perm fs.FileMode) error {
	err := f.Mkdir(ctx, name, perm)
	parent, _ := path.Split(strings.TrimRight(name, "/")) // path.Dir would resolve ".." without regard to links.
	if errors.Is(err, syscall.ENOENT) && parent != "" {
		if err := f.MkdirAll(ctx, parent, perm); err != nil {
			return err
		}
		err = f.Mkdir(ctx, name, perm)
	}
	if !errors.Is(err, syscall.EEXIST) {
		return err
	}
	info, statErr := f.Stat(ctx, name)
	switch {
	case errors.Is(statErr, syscall.ENOENT): // It is a dangling link.
		return err
	case statErr == nil && !info.IsDir():
		return iofs.PathError("mkdir", name, syscall.ENOTDIR)
	}
	return statErr
}

// Remove removes a file, a link or an empty directory.
func (f *FS) Remove(ctx context.Context, name string) error {
	return iofs.PathError("remove", name, f.walker.Remove(ctx, name))
}

// Rename moves a file or a directory atomically, and replaces any entry that has the new name. Unlike os.Rename, it
// returns an *fs.PathError, which has the old name even if the new one is at fault. The error matches syscall.EXDEV
// if the name would enter or leave a directory that has a quota.
func (f *FS) Rename(ctx context.Context, name, to string) error {
	return iofs.PathError("rename", name, f.walker.Rename(ctx, name, to))
}

// OpenFile opens a regular file as os.OpenFile does. If several nodes have it open for writing, they pass
// its write lease between them. In a cache file system, the
// open or a write instead fails with EBUSY while another node writes the file.
func (f *FS) OpenFile(ctx context.Context, name string, flag int, perm fs.FileMode) (*File, error) {
	h, err := f.walker.Open(ctx, name, flag, modeBits(perm))
	if err != nil {
		return nil, iofs.PathError("open", name, err)
	}
	return &File{h: h, fsys: f, name: name, flag: flag}, nil
}

// File is an open file. It is safe for concurrent use. [File.Stream] adapts it to package io.
type File struct {
	h      *node.Handle
	fsys   *FS
	name   string
	flag   int
	closed atomic.Bool
}

// do runs an operation, unless the file is closed or its access mode is wrongMode.
func (f *File) do(op string, wrongMode int, off int64, run func() error) error {
	switch {
	case f.closed.Load() || f.flag&syscall.O_ACCMODE == wrongMode:
		return iofs.PathError(op, f.name, syscall.EBADF)
	case off < 0:
		return iofs.PathError(op, f.name, syscall.EINVAL)
	}
	return iofs.PathError(op, f.name, run())
}

// Size returns the size in bytes as of the open, including this node's later changes.
func (f *File) Size() int64 {
	a, _ := f.h.Attr()
	return int64(a.Size)
}

// ReadAt is like io.ReaderAt. If the file is open only for reading, it fetches ahead of sequential reads.
func (f *File) ReadAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	ctx = call.Begin(ctx, time.Now())
	err = f.do("read", os.O_WRONLY, off, func() (err error) {
		n, err = f.fsys.reader.ReadAt(ctx, f.h, p, off)
		call.End(ctx, len(p), err)
		return err
	})
	if err == nil && n < len(p) {
		return n, io.EOF
	}
	return n, err
}

// WriteAt is like io.WriterAt. With O_APPEND it writes at the end. If the data is lost later, Sync and Close fail.
func (f *File) WriteAt(ctx context.Context, p []byte, off int64) (n int, err error) {
	err = f.do("write", os.O_RDONLY, off, func() (err error) {
		if f.flag&os.O_APPEND != 0 {
			n, err = f.h.Append(ctx, p)
		} else {
			n, err = f.h.WriteAt(ctx, p, uint64(off))
		}
		return err
	})
	return n, err
}

// Truncate sets the size.
func (f *File) Truncate(ctx context.Context, size int64) error {
	return f.do("truncate", os.O_RDONLY, size, func() error { return f.h.Truncate(ctx, uint64(size)) })
}

// Sync makes the file durable, and visible on all nodes.
func (f *File) Sync(ctx context.Context) error {
	return f.do("sync", -1, 0, func() error { return f.h.Sync(ctx) })
}

// Close syncs the file as Sync does, and closes it even if the sync fails. Later calls, including a second
// Close, fail with EBADF, whereas those of a [Stream] fail with [fs.ErrClosed].
func (f *File) Close(ctx context.Context) error {
	if f.closed.Swap(true) {
		return iofs.PathError("close", f.name, syscall.EBADF)
	}
	return iofs.PathError("close", f.name, f.h.Close(ctx))
}
