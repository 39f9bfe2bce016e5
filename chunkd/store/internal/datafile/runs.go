package datafile

import (
	"strake/chunkd/store/internal/device"
	"strake/internal/bufpool"
	"strake/internal/layout"
	"strake/internal/poison"
	"strake/internal/vfs"
)

// RunWriter writes small units to a data file, as many per dispatch slot as the queue allows. It
// merges adjacent units into one write. Narrow stripes form one long run in a parity shard, but
// leave holes in a data shard.
//
// Even a single block is written directly. A dirty page beside another unit's direct write can make
// the kernel fail the next sync.
type RunWriter struct {
	file  *File
	queue device.Queue
	bufs  *bufpool.List[[]byte]
	buf   []byte // the pending runs, concatenated; nil if there are none
	room  int    // bytes that still fit in the next dispatch slot
	runs  []vfs.Extent
}

// NewRunWriter returns a writer for file that waits for queue and takes its buffers from bufs.
func NewRunWriter(file *File, queue device.Queue, bufs *bufpool.List[[]byte]) RunWriter {
	return RunWriter{file: file, queue: queue, bufs: bufs}
}

// Add takes the next unit, in ascending order.
func (w *RunWriter) Add(off int64, unit []byte) error {
	for len(unit) > 0 {
		if w.room == 0 {
			if err := w.Flush(); err != nil {
				return err
			}
			w.begin()
		}
		n := min(len(unit), w.room)
		w.buf = append(w.buf, unit[:n]...)
		if last := len(w.runs) - 1; last >= 0 && w.runs[last].Off+int64(len(w.runs[last].Buf)) == off {
			w.runs[last].Buf = w.buf[len(w.buf)-n-len(w.runs[last].Buf):]
		} else {
			w.runs = append(w.runs, vfs.Extent{Buf: w.buf[len(w.buf)-n:], Off: off})
		}
		off, unit, w.room = off+int64(n), unit[n:], w.room-n
	}
	return nil
}

// begin prepares the buffer for the next dispatch slot.
func (w *RunWriter) begin() {
	w.room = min(max(w.queue.Piece()&^(layout.BlockSize-1), layout.BlockSize), device.MaxRun)
	w.buf, _ = w.bufs.Get()
	if cap(w.buf) < w.room {
		w.buf = vfs.AlignedBytes(w.room)[:0]
	}
}

// Flush writes what was added.
func (w *RunWriter) Flush() (err error) {
	if w.buf == nil {
		return nil
	}
	w.queue.Turn(len(w.buf), func() { err = vfs.WriteScattered(w.file.File, w.runs) })
	poison.Released(w.buf)
	w.bufs.Put(w.buf[:0])
	w.buf, w.room, w.runs = nil, 0, w.runs[:0]
	return err
}

// Sync makes all that was flushed durable.
func (w *RunWriter) Sync() (err error) {
	w.queue.Turn(0, func() { err = w.file.Sync() })
	return err
}
