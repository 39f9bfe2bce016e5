package linux

import (
	"math"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// Thread makes system calls, one at a time. Paths are relative to the top of the mount.
type Thread struct {
	k  *Kernel
	id uint32
}

// Thread returns the thread with a number. No real thread has its ID.
func (k *Kernel) Thread(number int) Thread { return Thread{k, 1<<23 + uint32(number)} }

type name struct {
	parent uint64
	last   string
}

type dentry struct {
	in         *inode
	validUntil time.Time
}

// restarting repeats a system call once after ESTALE, without cached names (one-restart in coherence/doc.go).
func restarting(call func(again bool) error) error {
	if err := call(false); err != syscall.ESTALE {
		return err
	}
	return call(true)
}

// walk resolves all of a path but its last name.
func (t Thread) walk(p string, again bool) (name, error) {
	dirs, last := path.Split(p)
	parent := uint64(fuse.FUSE_ROOT_ID)
	for dir := range strings.FieldsFuncSeq(dirs, func(c rune) bool { return c == '/' }) {
		in, err := t.find(name{parent, dir}, again)
		if err != nil {
			return name{}, err
		}
		parent = in.id
	}
	return name{parent, last}, nil
}

// find resolves a name. If a cached name proves wrong, it looks the name up a second time.
func (t Thread) find(n name, again bool) (*inode, error) {
	k := t.k
	if d := k.dentries[n]; d != nil {
		if !again && k.cfg.RT.Now().Before(d.validUntil) {
			return d.in, nil
		}
		out, sentAt, err := t.lookUp(n)
		if err == nil && out.NodeId == d.in.id {
			d.in.apply(&out.Attr, out.AttrTimeout(), sentAt)
			d.validUntil = k.cfg.RT.Now().Add(out.EntryTimeout())
			return d.in, nil
		}
		if err != nil && err != syscall.ENOENT {
			k.Detached++
		}
		delete(k.dentries, n)
	}
	out, sentAt, err := t.lookUp(n)
	if err != nil {
		return nil, err
	}
	if in := k.inodes[out.NodeId]; in != nil && out.IsDir() && in.parent != n.parent {
		return nil, syscall.ESTALE // As if some other rename were in progress (one-parent).
	}
	return k.enter(n, &out, sentAt), nil
}

func (t Thread) lookUp(n name) (out fuse.EntryOut, sentAt uint64, err error) {
	k := t.k
	r, sentAt := k.header(t.id, n.parent), k.version
	err = k.call("LOOKUP "+n.last, &r, func() fuse.Status { return k.FS.Lookup(nil, &r, n.last, &out) })
	return out, sentAt, err
}

// enter caches the name and the inode in a reply.
func (k *Kernel) enter(n name, out *fuse.EntryOut, sentAt uint64) *inode {
	in := k.inodes[out.NodeId]
	if in == nil {
		in = &inode{k: k, id: out.NodeId, parent: n.parent, pages: map[int]*page{}}
		in.set(&out.Attr, out.AttrTimeout())
		k.inodes[in.id] = in
	} else {
		in.apply(&out.Attr, out.AttrTimeout(), sentAt)
	}
	k.dentries[n] = &dentry{in, k.cfg.RT.Now().Add(out.EntryTimeout())}
	return in
}

func (t Thread) resolve(p string, again bool) (*inode, error) {
	n, err := t.walk(p, again)
	if err != nil {
		return nil, err
	}
	return t.find(n, again)
}

// Stat returns the size of a file.
func (t Thread) Stat(path string) (size int, err error) {
	err = restarting(func(again bool) error {
		in, err := t.resolve(path, again)
		if err == nil {
			size, err = in.stat(t.id)
		}
		return err
	})
	return size, err
}

// Open opens a file that exists.
func (t Thread) Open(path string, flags int) (f *File, err error) {
	err = restarting(func(again bool) error {
		in, err := t.resolve(path, again)
		if err == nil && in.expired() { // The check of permissions needs the attributes.
			_, err = in.stat(t.id)
		}
		if err == nil {
			f, err = t.open(in, uint32(flags))
		}
		return err
	})
	return f, err
}

func (t Thread) open(in *inode, flags uint32) (*File, error) {
	k := t.k
	r := fuse.OpenIn{InHeader: k.header(t.id, in.id), Flags: flags}
	var out fuse.OpenOut
	if err := k.call("OPEN", &r.InHeader, func() fuse.Status { return k.FS.Open(nil, &r, &out) }); err != nil {
		return nil, err
	}
	f := &File{k: k, thread: t.id, in: in, handle: out.Fh, flags: flags, granted: out.OpenFlags, owner: 1}
	for slices.Contains(k.owners, f.owner) { // A closed file's number is free at once (late-release).
		f.owner++
	}
	k.owners = append(k.owners, f.owner)
	in.files = append(in.files, f)
	if out.OpenFlags&fuse.FOPEN_KEEP_CACHE == 0 {
		in.drop(0, math.MaxInt)
	}
	return f, nil
}
