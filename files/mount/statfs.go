package mount

import (
	"context"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/node"
	"strake/proto/filespb"
)

// StatFs shows the quota of the directory in which the inode lies, or else the whole file system.
func (f *fileSystem) StatFs(_ <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return f.requests.Run(in, func(ctx context.Context) error {
		ctx, cancel := f.rt.WithTimeout(ctx, statTimeout)
		defer cancel()
		_, last := f.inodes.last(f.ids.Inode(in.NodeId))
		balance, err := f.fs.DirectoryBalance(ctx, f.ids.Inode(in.NodeId))
		if err != nil {
			balance = f.fs.LastDirectoryBalance(last.Project)
		}
		*out = spaceOf(f.fs.LastUsage(), balance)
		return nil
	})
}

// spaceOf converts the usage of a file system, and the balance of a directory, which may be nil.
func spaceOf(u node.Usage, dir *filespb.Balance) fuse.StatfsOut {
	out := fuse.StatfsOut{Bsize: files.BlockSize, Frsize: files.BlockSize, NameLen: files.MaxName}
	out.Blocks, out.Bavail = u.Blocks, u.Blocks-min(u.Blocks, u.Used)
	out.Bfree = out.Bavail
	out.Files, out.Ffree = files.MaxNames, files.MaxNames-min(files.MaxNames, u.Names)
	if limit := dir.GetLimitBytes() / files.BlockSize; limit != 0 {
		// df takes the used space from Bfree. Less may be available, because others fill the file system too.
		out.Blocks, out.Bfree = limit, limit-min(limit, files.Blocks(dir.UsedBytes))
		out.Bavail = min(out.Bavail, out.Bfree)
	}
	if limit := dir.GetLimitNames(); limit != 0 {
		out.Files, out.Ffree = limit, limit-min(limit, dir.Names)
	}
	return out
}
