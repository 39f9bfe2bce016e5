package node

import (
	"context"
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// Xattrs returns all extended attributes of an inode, by name. A removed inode has none.
func (fs *FS) Xattrs(ctx context.Context, inode files.Inode) ([]*filespb.Xattr, error) {
	reply, err := fs.conn.Call(ctx, &filespb.Request{Op: &filespb.Request_GetXattrs{GetXattrs: &filespb.GetXattrs{Inode: uint64(inode)}}}, nil)
	if err == syscall.ESTALE {
		return nil, nil
	}
	return reply.GetXattrs(), err
}

// SetXattr sets or removes an extended attribute. It fails with EOPNOTSUPP if the file system's format does
// not support them.
func (fs *FS) SetXattr(ctx context.Context, r *filespb.SetXattr) (attr Attr, err error) {
	_, err = fs.conn.Call(ctx, &filespb.Request{Op: &filespb.Request_SetXattr{SetXattr: r}}, func(reply *filespb.Reply) { attr = fs.open.Current(reply.Attr) })
	return attr, fs.explainFormat(err, syscall.EOPNOTSUPP)
}

// explainFormat converts the refusal of an operation that needs files.LinksFormat into the error number
// that programs expect of a file system without that feature. It logs the remedy once.
func (fs *FS) explainFormat(err error, refusal syscall.Errno) error {
	if err != syscall.EOPNOTSUPP {
		return err
	}
	wasExplained := fs.explainedFormat.Swap(true)
	if !wasExplained && !fs.cache {
		fs.cfg.Log.Warn("the file system has no hard links, pipes, sockets or extended attributes yet", "hint", "run `strake fs upgrade "+fs.cfg.Name.String()+"`")
	}
	return refusal
}
