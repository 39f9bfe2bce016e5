package linux

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// page is a page of the page cache.
type page struct {
	offset               int
	data                 []byte
	valid, dirty, locked bool
	zeroedLate           bool // see Config.ZeroedLate
}

// bytes returns a page's data to a read, a write or a write-back.
func (in *inode) bytes(p *page) []byte {
	if p.zeroedLate {
		in.k.cfg.ZeroedLate()
	}
	return p.data
}

func (p *page) index() int { return p.offset / len(p.data) }

// lockPage returns a locked page, which is new unless the cache has one.
func (in *inode) lockPage(index int) *page {
	in.k.until(func() bool { return in.pages[index] == nil || !in.pages[index].locked })
	if in.pages[index] == nil {
		size := in.k.cfg.PageSize
		in.pages[index] = &page{offset: index * size, data: make([]byte, size)}
	}
	in.pages[index].locked = true
	return in.pages[index]
}

// within returns the cached pages that overlap a range.
func (in *inode) within(from, to int) (list []*page) {
	for _, index := range slices.Sorted(maps.Keys(in.pages)) {
		if p := in.pages[index]; p.offset < to && from < p.offset+len(p.data) {
			list = append(list, p)
		}
	}
	return list
}

// visit locks one page after another, and visits those that are still cached.
func (in *inode) visit(pages []*page, visit func(*page)) {
	for _, p := range pages {
		in.k.lock(&p.locked)
		if in.pages[p.index()] == p {
			if !in.k.cfg.WritesBackCopies {
				in.awaitWriteBack(p)
			}
			visit(p)
		}
		in.k.unlock(&p.locked)
	}
}

// drop writes the pages of a range back, and removes them.
func (in *inode) drop(from, to int) {
	in.visit(in.within(from, to), func(p *page) {
		if p.dirty {
			in.startWriteBack(p)
			in.awaitWriteBack(p)
		}
		in.remove(p)
	})
}

func (in *inode) remove(p *page) {
	in.k.cfg.Trace("page %d is dropped", p.index())
	delete(in.pages, p.index())
}

// cut discards the cached data past a size. shortened says that a reply has lowered the size
// without the inode's lock.
func (in *inode) cut(size int, shortened bool) {
	in.visit(in.within(size, math.MaxInt), func(p *page) {
		if p.offset >= size {
			in.remove(p)
		} else {
			in.k.cfg.Trace("page %d is zeroed from %d", p.index(), size)
			clear(p.data[size-p.offset:])
			p.zeroedLate = p.zeroedLate || shortened && in.writtenTo > size
		}
	})
}

// clean starts the write-back of the dirty pages in a range.
func (in *inode) clean(from, to int) {
	dirty := slices.DeleteFunc(in.within(from, to), func(p *page) bool { return !p.dirty })
	in.visit(dirty, func(p *page) {
		if p.dirty {
			in.startWriteBack(p)
		}
	})
}

// sync is like clean, but waits for the write-backs. The caller holds the inode's lock.
func (in *inode) sync(from, to int) {
	in.clean(from, to)
	in.freeze()
	in.k.unlock(&in.frozen)
}

// freeze holds further write-backs back, and waits for the earlier ones.
func (in *inode) freeze() {
	in.k.until(func() bool { return in.sent == len(in.writingBack) })
	in.frozen = true
	in.k.until(func() bool { return in.sent == 0 })
}

// awaitWriteBack waits for the write-back of a page, or of a copy with the same offset.
func (in *inode) awaitWriteBack(p *page) {
	blocks := func(other *page) bool {
		return other == p || in.k.cfg.WritesBackCopies && other.offset == p.offset
	}
	in.k.until(func() bool { return !slices.ContainsFunc(in.writingBack, blocks) })
}

// startWriteBack writes a locked page back (cropped-write-back and late-write-back in coherence/doc.go).
func (in *inode) startWriteBack(p *page) {
	k := in.k
	p.dirty = false
	data := in.bytes(p)
	if k.cfg.WritesBackCopies {
		data = slices.Clone(data)
	}
	if end := max(0, in.size-p.offset); k.cfg.ZeroesAtWriteBack && end < len(data) {
		clear(data[end:])
		data = data[:end]
	}
	through := in.files[slices.IndexFunc(in.files, func(f *File) bool { return f.mapped })]
	in.writingBack = append(in.writingBack, p)
	through.users++
	k.cfg.RT.Go(func() {
		k.until(func() bool { return !in.frozen })
		in.sent++
		k.wake()
		if n := min(len(data), in.size-p.offset); n > 0 {
			through.writeBack(data[:n], p.offset)
		}
		in.sent--
		in.writingBack = slices.DeleteFunc(in.writingBack, func(other *page) bool { return other == p })
		through.users--
		k.wake()
	})
}

func (f *File) writeBack(data []byte, offset int) {
	k := f.k
	if k.cfg.HoldsWriteBacks {
		k.cfg.Delay(WriteBack)
	}
	r := fuse.WriteIn{InHeader: k.header(0, f.in.id), Fh: f.handle, Offset: uint64(offset),
		Size: uint32(len(data)), WriteFlags: fuse.WRITE_CACHE}
	k.writeBacks = append(k.writeBacks, r.Unique)
	k.cfg.Trace("#%d the write-back of %d+%d is sent", r.Unique, offset, len(data))
	k.cfg.Delay(WriteBack)
	k.cfg.Trace("#%d arrives", r.Unique)
	status := k.deliver(func() fuse.Status {
		_, status := k.FS.Write(nil, &r, data)
		return status
	})
	if status != fuse.OK {
		panic(fmt.Sprintf("the mount has refused a write-back: %v", status))
	}
	k.answered(&k.writeBacks, r.Unique)
}

// Reclaim does what the kernel's own threads do: it drops the clean pages that are not in use, and
// starts to write the dirty ones back.
func (k *Kernel) Reclaim() {
	for _, id := range slices.Sorted(maps.Keys(k.inodes)) {
		in := k.inodes[id]
		for _, p := range in.within(0, math.MaxInt) {
			inUse := p.locked || in.locked || !k.cfg.WritesBackCopies && slices.Contains(in.writingBack, p)
			if !p.dirty && !inUse {
				in.remove(p)
			}
		}
		in.clean(0, math.MaxInt)
	}
}
