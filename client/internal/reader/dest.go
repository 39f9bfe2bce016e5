package reader

import (
	"slices"

	"strake/client/internal/buffer"
)

// dest is the destination of a read: whole blocks, spread over the caller's buffers and
// padding. A batch has thousands of buffers, so dest finds an offset by binary search.
type dest struct {
	bufs buffer.Vec
	ends []int // the offset at which each buffer ends
}

func (d *dest) add(p []byte) {
	if len(p) > 0 {
		d.bufs, d.ends = append(d.bufs, p), append(d.ends, d.size()+len(p))
	}
}

func (d *dest) size() int {
	if len(d.ends) == 0 {
		return 0
	}
	return d.ends[len(d.ends)-1]
}

func (d *dest) reset() {
	clear(d.bufs)
	d.bufs, d.ends = d.bufs[:0], d.ends[:0]
}

// seek returns the buffers from the one that holds off, and off relative to them.
func (d *dest) seek(off int) (buffer.Vec, int) {
	i, _ := slices.BinarySearch(d.ends, off+1)
	if i > 0 {
		off -= d.ends[i-1]
	}
	return d.bufs[i:], off
}

func (d *dest) slice(dst [][]byte, off, n int) [][]byte {
	bufs, off := d.seek(off)
	return bufs.Slice(dst, off, n)
}

func (d *dest) copyAt(src []byte, off int) {
	bufs, off := d.seek(off)
	bufs.CopyAt(src, off)
}

func (d *dest) readAt(dst []byte, off int) {
	bufs, off := d.seek(off)
	bufs.ReadAt(dst, off)
}

func (d *dest) zero(off, n int) {
	bufs, off := d.seek(off)
	bufs.Zero(off, n)
}
