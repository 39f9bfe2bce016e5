package ublk

import (
	"context"

	"golang.org/x/sys/unix"

	"strake/node/export"
)

// serve runs one request with its tag's buffer. It returns what the kernel expects: the
// number of bytes transferred, or a negative error number.
func serve(ctx context.Context, d export.Disk, r request, buffer []byte) int32 {
	off, n := int64(r.start)<<sectorShift, int64(r.sectors)<<sectorShift
	op, fua := r.op&opMask, r.op&flagFUA != 0
	var data []byte
	if op == opRead || op == opWrite {
		if n > int64(len(buffer)) {
			return -int32(unix.EINVAL)
		}
		data = buffer[:n]
	}
	var err error
	switch op {
	case opRead:
		err = d.Read(ctx, data, off)
	case opWrite:
		err = d.Write(ctx, data, off, fua)
	case opFlush:
		err = d.Flush(ctx)
	case opDiscard:
		err = d.Discard(ctx, off, n)
	case opWriteZeroes:
		err = d.Zero(ctx, off, n)
	default:
		return -int32(unix.EOPNOTSUPP)
	}
	if err == nil && fua && (op == opDiscard || op == opWriteZeroes) {
		err = d.Flush(ctx)
	}
	if err != nil {
		return -int32(export.Errno(err))
	}
	return int32(len(data))
}
