package loop

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/node/export"
)

const (
	fileNode  = fuse.FUSE_ROOT_ID + 1
	blockSize = 4096
)

// fileSystem shows a disk as the only file of a directory, under any name.
type fileSystem struct {
	fuse.RawFileSystem
	disk      export.Disk
	deviceCtx context.Context // canceled when the device is closed, which ends waiting requests
}

func (f *fileSystem) attributes(node uint64) fuse.Attr {
	if node != fileNode {
		return fuse.Attr{Ino: node, Mode: syscall.S_IFDIR | 0o500, Nlink: 2}
	}
	return fuse.Attr{Ino: node, Mode: syscall.S_IFREG | 0o600, Nlink: 1, Size: uint64(f.disk.Size()), Blksize: blockSize}
}

func (f *fileSystem) Lookup(_ <-chan struct{}, _ *fuse.InHeader, _ string, out *fuse.EntryOut) fuse.Status {
	out.NodeId, out.Attr = fileNode, f.attributes(fileNode)
	return fuse.OK
}

func (f *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	out.Attr = f.attributes(in.NodeId)
	return fuse.OK
}

// StatFs gives the loop driver its discard granularity.
func (f *fileSystem) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	out.Bsize, out.Frsize, out.NameLen = blockSize, blockSize, unix.NAME_MAX
	return fuse.OK
}

func (f *fileSystem) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES | fuse.FOPEN_NOFLUSH
	return fuse.OK
}

func (f *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	buf = buf[:in.Size]
	if err := f.disk.Read(f.deviceCtx, buf, int64(in.Offset)); err != nil {
		return nil, f.status(err)
	}
	return fuse.ReadResultData(buf), fuse.OK
}

// Write needs no FUA: the kernel follows such a write to a loop device with a flush.
func (f *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if err := f.disk.Write(f.deviceCtx, data, int64(in.Offset), false); err != nil {
		return 0, f.status(err)
	}
	return uint32(len(data)), fuse.OK
}

func (f *fileSystem) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status {
	return f.status(f.disk.Flush(f.deviceCtx))
}

// Fallocate serves discard and write-zeroes. A punched hole must read as zeros
// to the byte, so both are Zero.
func (f *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if in.Mode&(unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_ZERO_RANGE) == 0 {
		return fuse.Status(syscall.EOPNOTSUPP)
	}
	return f.status(f.disk.Zero(f.deviceCtx, int64(in.Offset), int64(in.Length)))
}

func (f *fileSystem) status(err error) fuse.Status { return fuse.Status(export.Errno(err)) }
