package linux

import (
	"fmt"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Read is pread.
func (f *File) Read(offset, length int) (data []byte, err error) {
	k, in, end := f.k, f.in, offset+length
	if f.Direct() {
		k.lock(&in.locked)
		in.sync(offset, end)
		k.unlock(&in.locked)
		return f.fetch(offset, length, fuse.READ_LOCKOWNER)
	}
	if _, err := in.stat(f.thread); err != nil {
		return nil, err
	}
	for at := offset; at < min(end, in.size); at = offset + len(data) {
		p, err := f.validPage(at)
		if err != nil {
			return nil, err
		}
		k.cfg.Delay(Preemption) // late-size-check in coherence/doc.go
		to := max(at, min(end, in.size, p.offset+len(p.data)))
		data = append(data, in.bytes(p)[at-p.offset:to-p.offset]...)
	}
	return data, nil
}

func (f *File) fetch(offset, length int, flags uint32) (data []byte, err error) {
	r := fuse.ReadIn{InHeader: f.header(), Fh: f.handle, Offset: uint64(offset), Size: uint32(length),
		ReadFlags: flags, Flags: f.flags}
	err = f.k.call(fmt.Sprintf("READ %d+%d", offset, length), &r.InHeader, func() fuse.Status {
		buffer := make([]byte, length)
		result, status := f.k.FS.Read(nil, &r, buffer)
		if status == fuse.OK {
			data, status = result.Bytes(buffer)
		}
		return status
	})
	return data, err
}

// validPage returns the page at an offset, which it reads if necessary.
func (f *File) validPage(offset int) (*page, error) {
	k, in := f.k, f.in
	if p := in.pages[offset/k.cfg.PageSize]; p != nil && p.valid {
		return p, nil
	}
	p := in.lockPage(offset / k.cfg.PageSize)
	defer k.unlock(&p.locked)
	if p.valid {
		return p, nil
	}
	in.awaitWriteBack(p)
	sentAt := k.version
	data, err := f.fetch(p.offset, len(p.data), 0)
	if err != nil {
		return nil, err
	}
	clear(p.data)
	copy(p.data, data)
	p.valid = true
	endsEarlier := len(data) < len(p.data) && p.offset+len(data) < in.size
	if endsEarlier && in.version <= sentAt && !in.resizing {
		in.touch()
		in.size = p.offset + len(data)
		k.cfg.Trace("a short read sets the size %d", in.size)
	}
	return p, nil
}

// fault runs an access through a mapping on the page at an offset. EFAULT stands for SIGBUS.
func (f *File) fault(offset int, access func(p *page)) error {
	for done := false; !done; {
		if offset-offset%f.k.cfg.PageSize >= f.in.size {
			return syscall.EFAULT
		}
		p, err := f.validPage(offset)
		if err != nil {
			return err
		}
		f.in.visit([]*page{p}, func(p *page) {
			done = p.valid
			if done {
				access(p)
			}
		})
	}
	return nil
}

// Load reads bytes of one page through a shared mapping.
func (f *File) Load(offset, length int) ([]byte, error) {
	data := make([]byte, length)
	return data, f.fault(offset, func(p *page) { copy(data, p.data[offset-p.offset:]) })
}

// Store changes bytes of one page through a shared mapping.
func (f *File) Store(data []byte, offset int) error {
	f.mapped = true
	return f.fault(offset, func(p *page) {
		f.in.awaitWriteBack(p)
		f.k.cfg.Trace("a mapping stores %d+%d", offset, len(data))
		copy(p.data[offset-p.offset:], data)
		p.dirty = true
	})
}
