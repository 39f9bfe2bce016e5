package linux

import (
	"cmp"
	"fmt"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/fusemount"
)

// Write is pwrite. With O_APPEND, it ignores the offset. A short write returns its error.
func (f *File) Write(data []byte, offset int) error {
	return f.WriteVector(data, offset, f.k.cfg.PageSize)
}

// WriteVector is pwritev from buffers of some size, each of which lies in one page.
func (f *File) WriteVector(data []byte, offset, bufferSize int) error {
	k, in := f.k, f.in
	k.lock(&in.locked)
	defer k.unlock(&in.locked)
	if f.flags&syscall.O_APPEND != 0 {
		offset = in.size
	}
	if f.Direct() {
		return f.writeDirect(data, offset, fusemount.MaxRequest/k.cfg.PageSize*bufferSize)
	}
	in.resizing = offset+len(data) > in.size
	in.writtenTo = max(in.writtenTo, offset+len(data))
	var err error
	end := 0
	for len(data) > 0 && err == nil {
		var n int
		n, err = f.writePages(data, offset)
		if err == nil {
			data, offset, end = data[n:], offset+n, offset+n
		}
	}
	in.wrote(end)
	in.resizing = false
	return err
}

// writePages copies a piece of a write into the pages, and sends it (early-unlock and split-writes in
// coherence/doc.go).
func (f *File) writePages(data []byte, offset int) (n int, err error) {
	k, in := f.k, f.in
	var pages, locked []*page
	for n < len(data) && (len(locked) == 0 || !k.cfg.UnlocksEarly) {
		p := in.lockPage((offset + n) / k.cfg.PageSize)
		copied := copy(p.data[offset+n-p.offset:], data[n:])
		k.cfg.Trace("a write copies %d+%d", offset+n, copied)
		n += copied
		pages = append(pages, p)
		p.valid = p.valid || copied == len(p.data)
		if p.valid && k.cfg.UnlocksEarly {
			k.unlock(&p.locked)
		} else {
			locked = append(locked, p)
		}
	}
	k.cfg.Delay(Preemption)
	for _, p := range pages {
		in.awaitWriteBack(p)
	}
	err = f.send(f.header(), offset, n, func() (held []byte) {
		for _, p := range pages {
			held = append(held, in.bytes(p)[max(0, offset-p.offset):min(len(p.data), offset+n-p.offset)]...)
		}
		return held
	})
	for _, p := range pages {
		// Linux marks even a dirty page as invalid after an error, which is a known limit.
		p.valid = p.valid && (err == nil || p.dirty)
	}
	for _, p := range locked {
		k.unlock(&p.locked)
	}
	return n, err
}

// send sends a piece, whose bytes the kernel takes only when the mount reads the request.
func (f *File) send(header fuse.InHeader, offset, length int, data func() []byte) error {
	r := fuse.WriteIn{InHeader: header, Fh: f.handle, Offset: uint64(offset), Size: uint32(length), Flags: f.flags}
	return f.k.call(fmt.Sprintf("WRITE %d+%d", offset, length), &r.InHeader, func() fuse.Status {
		n, status := f.k.FS.Write(nil, &r, data())
		if status == fuse.OK && int(n) < length {
			return fuse.EIO
		}
		return status
	})
}

// writeDirect sends a write in pieces of some size. With O_DIRECT, all are in flight at once
// (split-writes).
func (f *File) writeDirect(data []byte, offset, pieceSize int) (err error) {
	k, in, end := f.k, f.in, offset+len(data)
	in.sync(offset, end)
	in.drop(offset, end)
	inFlight, next := 0, offset
	for piece := range slices.Chunk(data, pieceSize) {
		k.until(func() bool { return inFlight == 0 || f.flags&syscall.O_DIRECT != 0 })
		if err != nil {
			break
		}
		header, at := f.header(), next
		next += len(piece)
		inFlight++
		if f.flags&syscall.O_APPEND != 0 {
			k.appends = append(k.appends, header.Unique)
		}
		k.cfg.RT.Go(func() {
			failure := f.send(header, at, len(piece), func() []byte { return piece })
			err = cmp.Or(err, failure)
			inFlight--
			k.wake()
		})
	}
	k.until(func() bool { return inFlight == 0 })
	if f.granted&fuse.FOPEN_DIRECT_IO == 0 {
		in.drop(offset, end)
	}
	if err != nil {
		end = 0
	}
	in.wrote(end)
	return err
}
