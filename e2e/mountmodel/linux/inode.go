package linux

import (
	"math"
	"slices"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// inode is the kernel's cached state of a file or a directory.
type inode struct {
	k      *Kernel
	id     uint64
	parent uint64 // the parent, if this is a directory

	size       int
	mtime      time.Time
	version    uint64    // Kernel.version when the attributes last changed
	validUntil time.Time // when the cached attributes expire
	sizeStale  bool      // a write has invalidated the cached size, but no other attribute
	resizing   bool      // a write or a truncation is changing the size
	writtenTo  int       // the highest end of a write into the pages since a reply has shortened the file

	locked bool // the inode lock, held by a write, a truncation or a sync
	files  []*File
	pages  map[int]*page // by their indexes

	writingBack []*page // the pages with an unanswered write-back, even if they were dropped
	sent        int     // how many of those write-backs have been released to the queue
	frozen      bool    // further write-backs are held back
}

func (in *inode) touch() {
	in.k.version++
	in.version = in.k.version
}

func (in *inode) invalidate() {
	in.k.cfg.Trace("the attributes are invalidated")
	in.touch()
	in.validUntil = time.Time{}
}

// wrote records a write that has ended at an offset.
func (in *inode) wrote(end int) {
	in.touch()
	in.size, in.sizeStale = max(in.size, end), true
	in.k.cfg.Trace("the size is %d", in.size)
}

func (in *inode) set(a *fuse.Attr, lifetime time.Duration) {
	in.touch()
	in.size, in.mtime, in.sizeStale = int(a.Size), a.ModTime(), false
	in.validUntil = in.k.cfg.RT.Now().Add(lifetime)
	in.k.cfg.Trace("a reply sets the size %d for %v", in.size, lifetime)
}

// apply takes the attributes in the reply to a request that was sent at some Kernel.version
// (discarded-replies, tail-zeroing and late-drop in coherence/doc.go).
func (in *inode) apply(a *fuse.Attr, lifetime time.Duration, sentAt uint64) {
	if in.version > sentAt || in.resizing {
		return
	}
	resized, modified := int(a.Size) != in.size, !a.ModTime().Equal(in.mtime)
	shortened := int(a.Size) < in.size
	if shortened {
		in.writtenTo = 0
	}
	in.set(a, lifetime)
	if resized {
		// The stall is modeled only if a file that writes pages is open already. A stall that lasts until
		// another thread has opened and written the file would zero that write, which is a known limit
		// (files/fusemount/README.md).
		if slices.ContainsFunc(in.files, (*File).writesPages) {
			in.k.cfg.Delay(Preemption)
		}
		in.cut(int(a.Size), shortened)
	}
	if resized || modified {
		in.k.cfg.Delay(Preemption)
		in.drop(0, math.MaxInt)
	}
}

func (in *inode) expired() bool { return !in.k.cfg.RT.Now().Before(in.validUntil) }

// stat asks for the attributes if they have expired (cached-attributes). It returns the size in
// the reply, even if it discards the reply.
func (in *inode) stat(thread uint32) (size int, err error) {
	if !in.expired() && !in.sizeStale {
		return in.size, nil
	}
	k := in.k
	r, sentAt := fuse.GetAttrIn{InHeader: k.header(thread, in.id)}, k.version
	var out fuse.AttrOut
	err = k.call("GETATTR", &r.InHeader, func() fuse.Status { return k.FS.GetAttr(nil, &r, &out) })
	if err == nil {
		in.apply(&out.Attr, out.Timeout(), sentAt)
	}
	return int(out.Size), err
}
