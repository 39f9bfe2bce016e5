package node

import (
	"cmp"
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/files/node/blockmap"
	"strake/files/node/connection"
	"strake/files/node/writebuf"
	"strake/proto/filespb"
)

// evacuationTime is longer than the evacuation of any file takes.
const evacuationTime = 365 * 24 * time.Hour

// Evacuate rewrites the blocks of a file that lie in stranded data volumes (see files.Volume.Stranded). The
// file keeps its content and its modification time. progress gets the bytes that are done. It is not an
// error if the file has been removed.
//
// Other nodes' writes to the file wait meanwhile.
//
// Errors: EBUSY if a node that uses no write leases has the file open for writing, and those of reads and writes.
func (fs *FS) Evacuate(ctx context.Context, inode files.Inode, progress func(bytes int64)) error {
	h, err := fs.Open(ctx, inode, true)
	if err == syscall.ESTALE || err == syscall.ENOENT {
		return nil
	}
	if err != nil {
		return err
	}
	if err := h.Keep(ctx, evacuationTime); err != nil {
		return cmp.Or(err, h.Close(ctx))
	}
	before, _ := h.Attr()
	copyErr := fs.rewriteStranded(ctx, h, before, progress)
	syncErr := h.Sync(ctx)
	// The time is set back before the close, while no other node can write the file.
	_, timeErr := fs.conn.Call(ctx, connection.SetAttrRequest(&filespb.SetAttr{Inode: uint64(before.Inode), Mtime: &before.Mtime}), nil)
	return cmp.Or(copyErr, syncErr, timeErr, h.Close(ctx))
}

func (fs *FS) rewriteStranded(ctx context.Context, h *Handle, a Attr, progress func(bytes int64)) error {
	reply, err := fs.conn.Call(ctx, connection.LockRequest(a.Inode, 0, false), nil) // A plain open would not find a file of a cache now.
	if err != nil {
		return err
	}
	buf := make([]byte, writebuf.Big)
	for _, listed := range reply.Extents {
		e := blockmap.Of(listed)
		stranded, err := fs.stranded(ctx, e)
		if err != nil {
			return err
		}
		end := min(e.End()*files.BlockSize, a.Size)
		for off := e.Block * files.BlockSize; stranded && off < end; off += writebuf.Big {
			p := buf[:min(writebuf.Big, end-off)]
			if _, err := h.ReadAt(ctx, p, off); err != nil {
				return err
			}
			if _, err := h.WriteAt(ctx, p, off); err != nil {
				return err
			}
			progress(int64(len(p)))
		}
	}
	return nil
}

// stranded reports whether an extent's volume is stranded. Some damage shows only when the extent is looked up.
func (fs *FS) stranded(ctx context.Context, e blockmap.Extent) (stranded bool, err error) {
	err = fs.volumes.With(ctx, e.Volume, func(v files.Volume) error {
		_, err := v.Holds(ctx, e.Address.Offset(), e.Bytes())
		stranded = v.Stranded()
		return err
	})
	return stranded, err
}
