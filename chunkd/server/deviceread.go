package server

import (
	"errors"
	"syscall"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// deviceRead is one contiguous read of a part.
type deviceRead struct {
	part   *part
	io     vfs.Read // its Buf and Off say what it covers
	pieces []piece  // if it reads over gaps: the pieces between them
	one    [1]frame.ReadRange
}

// addRead adds a device read to the part. It allocates only when the part has more of them than ever before.
func (p *part) addRead() *deviceRead {
	if p.used == len(p.reads) {
		d := &deviceRead{part: p}
		d.io.Done = d.completed
		p.reads, p.ios = append(p.reads, d), append(p.ios, &d.io)
	}
	p.used++
	return p.reads[p.used-1]
}

// forgetBuffers drops the part's references to the read's memory and file.
func (p *part) forgetBuffers() {
	for _, d := range p.reads[:p.used] {
		d.io.Buf, d.io.File, d.pieces = nil, nil, nil
	}
}

// completed is called by the device's engine.
func (d *deviceRead) completed(n int, err error) (reply func()) {
	if errors.Is(err, syscall.EIO) {
		go func() { spawn(d.part.readDone(d.examine(n, err))) }()
		return nil
	}
	return d.part.readDone(d.part.r.source.Check(d.io.Buf, n, err))
}

// examine returns the result of a read that has failed with an I/O error. It waits for the device.
func (d *deviceRead) examine(n int, err error) error {
	if d.pieces != nil { // The bad sector may lie in a gap.
		return d.readThroughStore()
	}
	return d.part.r.source.Check(d.io.Buf, n, err)
}

// readThroughStore reads the bytes that the client has asked for, and none of the gaps. It waits for the device.
func (d *deviceRead) readThroughStore() error {
	if d.pieces == nil {
		return d.readRange(layout.ShardOffset(d.io.Off), d.io.Buf)
	}
	for _, p := range d.pieces {
		if err := d.readRange(p.offset, p.bytes); err != nil {
			return err
		}
	}
	return nil
}

func (d *deviceRead) readRange(offset layout.ShardOffset, into []byte) error {
	r := d.part.r
	d.one[0] = frame.ReadRange{Offset: offset, Length: uint32(len(into))}
	n, err := r.dev.Store.Read(r.read.Shard, d.one[:], into)
	if err == nil && n != len(into) {
		return errs.New(errs.Internal, "read "+r.read.Shard.String(), "%d bytes, want %d", n, len(into))
	}
	return err
}
