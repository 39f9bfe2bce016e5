package node

import (
	"cmp"
	"context"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// Evacuate writes those blocks of a file again that lie in stranded data volumes. The file keeps its content and its
// modification time. progress gets the bytes that are done. A file that has been removed is no error.
//
// Errors: EBUSY if another node has the file open for writing, and those of reads and writes.
func (fs *FS) Evacuate(ctx context.Context, inode uint64, progress func(bytes int64)) error {
	h, err := fs.Open(ctx, inode, true)
	if err == syscall.ESTALE || err == syscall.ENOENT {
		return nil
	}
	if err != nil {
		return err
	}
	before, _ := h.Attr()
	reply, err := fs.call(ctx, &filespb.Request{Op: &filespb.Request_Open{Open: &filespb.Open{Inode: before.Inode, Write: true}}}, nil)
	buf := make([]byte, bigBuffer)
	for _, e := range reply.GetExtents() {
		var stranded bool
		if err == nil {
			stranded, err = fs.stranded(ctx, e)
		}
		end := min((e.Block+e.Count)*files.BlockSize, before.Size)
		for off := e.Block * files.BlockSize; err == nil && stranded && off < end; off += bigBuffer {
			p := buf[:min(bigBuffer, end-off)]
			if _, err = h.ReadAt(ctx, p, off); err == nil {
				_, err = h.WriteAt(ctx, p, off)
			}
			progress(int64(len(p)))
		}
	}
	err = cmp.Or(err, h.Sync(ctx))
	restore := &filespb.SetAttr{Inode: before.Inode, Mtime: &before.Mtime} // while no other node can write the file
	_, timeErr := fs.call(ctx, &filespb.Request{Op: &filespb.Request_SetAttr{SetAttr: restore}}, nil)
	return cmp.Or(err, timeErr, h.Close(ctx))
}

// stranded reports whether an extent's volume is. Some damage shows only when the extent is looked up.
func (fs *FS) stranded(ctx context.Context, e *filespb.Extent) (stranded bool, err error) {
	err = fs.withVolume(ctx, e.Volume, func(v files.Volume) error {
		_, err := v.Holds(ctx, int64(e.Address*files.BlockSize), int64(e.Count*files.BlockSize))
		stranded = v.Stranded()
		return err
	})
	return stranded, err
}
