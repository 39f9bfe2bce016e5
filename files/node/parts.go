package node

import (
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/files/node/advisory"
	"strake/files/node/attrs"
	"strake/files/node/blockio"
	"strake/files/node/connection"
	"strake/files/node/openfile"
	"strake/files/node/suspended"
	"strake/files/quota"
	"strake/proto/filespb"
)

// This file re-exports the types and methods of the subpackages that a node's users need. They are
// documented there.

// Files has the calls of an FS that an [openfile.Table] serves.
type Files interface {
	Open(ctx context.Context, inode files.Inode, write bool) (*Handle, error)
	OpenFound(ctx context.Context, found Attr, write bool) (*Handle, error)
	OpenTruncated(ctx context.Context, inode files.Inode) (*Handle, error)
	Reopen(ctx context.Context, inode files.Inode, write bool) (*Handle, error)
	CreateFile(ctx context.Context, dir files.Inode, name string, mode uint32, by Creator) (*Handle, error)
	CreateFileWhenFree(ctx context.Context, dir files.Inode, name string, mode uint32, by Creator) (*Handle, error)
	Adopt(ctx context.Context, o Orphan) (*Handle, error)
	GetAttr(ctx context.Context, inode files.Inode) (attr Attr, linked bool, err error)
	SetAttr(ctx context.Context, r *filespb.SetAttr) (Attr, error)
	CheckGroup(ctx context.Context, inode files.Inode, gid uint32) error
	CheckUser(uid uint32) error
	UsesLeases() bool
	CheckInvariants() error
}

// The types that appear in the methods of an FS and its handles.
type (
	Attr       = attrs.Attr
	Creator    = attrs.Creator
	Handle     = openfile.Handle
	Piece      = openfile.Piece
	Exposure   = openfile.Exposure
	Orphan     = openfile.Orphan
	Cache      = blockio.Cache
	Stored     = blockio.Stored
	Staged     = blockio.Staged
	Program    = advisory.Program
	Wait       = advisory.Wait
	Usage      = connection.Usage
	Label      = openfile.Label
	SavedLocks = suspended.Locks
	Suspended  = suspended.Node
)

// The values of Wait.
const (
	NoWait      = advisory.NoWait
	WaitBriefly = advisory.WaitBriefly
	WaitInQueue = advisory.WaitInQueue
)

// ErrMidAppend is an error of Suspend.
var ErrMidAppend = openfile.ErrMidAppend

// SharesLocks reports whether the node can take advisory locks, which then hold on all nodes that can.
func (fs *FS) SharesLocks() bool { return fs.conn.SharesLocks() }

// PageSize returns the size of the cached pages.
func (fs *FS) PageSize() int { return fs.open.PageSize }

// OwnChanges returns a number that rises whenever one of the node's changes of the index has ended.
func (fs *FS) OwnChanges() uint64 { return fs.conn.OwnChanges() }

// OnRevoke is [connection.Conn.OnRevoke].
func (fs *FS) OnRevoke(revoke func(dir files.Inode)) { fs.conn.OnRevoke(revoke) }

// LendDirectory returns for how long the caller may keep a directory's attributes, unless the node revokes them.
func (fs *FS) LendDirectory(a Attr) time.Duration { return fs.conn.LendDirectory(a.Inode, a.Ctime) }

// Usage returns the current usage.
func (fs *FS) Usage(ctx context.Context) (Usage, error) { return fs.conn.Usage(ctx) }

// LastUsage returns the usage in the name server's last reply.
func (fs *FS) LastUsage() Usage {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.conn.LastUsage()
}

// DirectoryBalance is [connection.Conn.DirectoryBalance].
func (fs *FS) DirectoryBalance(ctx context.Context, inode files.Inode) (*filespb.Balance, error) {
	return fs.conn.DirectoryBalance(ctx, inode)
}

// LastDirectoryBalance is [connection.Conn.LastDirectoryBalance].
func (fs *FS) LastDirectoryBalance(id files.Project) *filespb.Balance {
	return fs.conn.LastDirectoryBalance(id)
}

// Stage is [blockio.IO.Stage].
func (fs *FS) Stage(ctx context.Context, data []byte) (*Staged, error) {
	return fs.blocks.Stage(ctx, data)
}

// Balances returns the usage and the limits of the given accounts. It fails with EOPNOTSUPP on a snapshot.
func (fs *FS) Balances(ctx context.Context, accounts []quota.Account) ([]*filespb.Balance, error) {
	r := &filespb.GetBalances{}
	for _, a := range accounts {
		r.Accounts = append(r.Accounts, a.Message())
	}
	reply, err := fs.conn.Call(ctx, &filespb.Request{Op: &filespb.Request_GetBalances{GetBalances: r}}, nil)
	if err == syscall.EROFS {
		return nil, syscall.EOPNOTSUPP
	}
	return reply.GetBalances(), err
}
