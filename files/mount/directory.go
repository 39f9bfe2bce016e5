package mount

import (
	"context"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/node"
)

// dots is the number of entries that "." and ".." take, at the start of a directory.
const dots = 2

// directory is an open directory. An offset is an index into entries, so all entries are kept until the
// directory is closed. The kernel sends one request for it at a time.
type directory struct {
	inode   files.Inode
	entries []node.Entry
	more    bool // the name server has more entries
	last    page
}

// page describes the entries that one List call has returned.
type page struct {
	first      uint64 // the offset of its first entry
	attributes bool   // the entries have all their attributes, and not only an inode number and a kind
	at         time.Time
	ownChanges uint64 // the node's count of its own changes before the call
}

func (f *fileSystem) OpenDir(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	d := &directory{inode: f.ids.Inode(in.NodeId)}
	if f.topIsGuessed.Load() {
		if status := f.requests.Run(&in.InHeader, func(ctx context.Context) error { return f.confirmRights(ctx, d.inode) }); status != fuse.OK {
			return status
		}
	}
	d.cut(0)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last++
	f.dirs[f.last] = d
	out.Fh = f.last
	return fuse.OK
}

func (f *fileSystem) ReleaseDir(in *fuse.ReleaseIn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.dirs, in.Fh)
}

// FsyncDir has nothing to do: a change of a name is durable when it returns.
func (f *fileSystem) FsyncDir(<-chan struct{}, *fuse.FsyncIn) fuse.Status { return fuse.OK }

// directory returns the directory of a request. A directory that is read from its start is listed again.
//
// An offset that a process gave out before its crash is invalid, unless the directory cannot
// change. The listing then fails, because it could otherwise leave names out.
func (f *fileSystem) directory(in *fuse.ReadIn) (_ *directory, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	d, known := f.dirs[in.Fh]
	if !known && in.Offset > 0 && !f.fs.ReadOnly() {
		return nil, false
	}
	if !known {
		d = &directory{inode: f.ids.Inode(in.NodeId)}
		f.dirs[in.Fh] = d
	}
	if in.Offset == 0 || !known {
		d.cut(0)
	}
	return d, true
}

// cut forgets the entries from an offset on, so that they are listed again.
func (d *directory) cut(offset uint64) {
	if offset <= dots {
		d.entries = []node.Entry{{Name: ".", Attr: node.Attr{Inode: d.inode, Mode: syscall.S_IFDIR}}}
	} else {
		d.entries = d.entries[:offset]
	}
	d.more = true
}

// fill lists the directory until it has two entries from an offset on, or has reached the end.
func (f *fileSystem) fill(ctx context.Context, d *directory, offset uint64, attributes bool) error {
	for d.more && uint64(len(d.entries)) <= offset+1 {
		after := ""
		if len(d.entries) > dots {
			after = d.entries[len(d.entries)-1].Name
		}
		next := page{uint64(len(d.entries)), attributes, f.rt.Now(), f.fs.OwnChanges()}
		entries, more, err := f.fs.List(ctx, d.inode, after, attributes)
		if err != nil {
			return err
		}
		d.entries, d.more, d.last = append(d.entries, entries...), more, next
	}
	return nil
}

func (d *directory) entry(offset uint64) fuse.DirEntry {
	e := d.entries[offset]
	return fuse.DirEntry{Name: e.Name, Ino: uint64(e.Inode), Mode: e.Mode, Off: offset + 1}
}

func (f *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	d, ok := f.directory(in)
	if !ok {
		return fuse.EIO
	}
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		if err := f.fill(ctx, d, in.Offset, false); err != nil {
			return err
		}
		for i := in.Offset; i < uint64(len(d.entries)); i++ {
			if fitted := out.AddDirEntry(d.entry(i)); !fitted {
				break
			}
		}
		return nil
	})
}

// ReadDirPlus is a listing that also looks its names up. The kernel asks for it only if it may
// cache names.
func (f *fileSystem) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.listWithAttributes(in, out, f.inodes.cacheNames, func(e node.Entry, left time.Duration, out *fuse.EntryOut) {
		at := placeAt(in.NodeId, e.Name)
		if lifetimes, ok := f.inodes.listed(f.nameAt(at), e.Attr, left); ok {
			f.fillEntry(at, e.Attr, lifetimes, out)
		}
	})
}

// listWithAttributes serves READDIRPLUS. describe receives the remaining time for which an entry may be
// cached. If it fills nothing in, the kernel gets only the name.
func (f *fileSystem) listWithAttributes(in *fuse.ReadIn, out *fuse.DirEntryList, lifetime time.Duration,
	describe func(e node.Entry, left time.Duration, out *fuse.EntryOut)) fuse.Status {
	d, ok := f.directory(in)
	if !ok {
		return fuse.EIO
	}
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		// A page from before one of the node's own changes would bring back the entries that the change has
		// replaced.
		usable := d.last.attributes && d.last.ownChanges == f.fs.OwnChanges() && f.rt.Now().Sub(d.last.at) < lifetime/2
		usable = usable && !f.mayHaveMissedNotice(d.last.at)
		if !usable && in.Offset < uint64(len(d.entries)) {
			d.cut(in.Offset)
		}
		if err := f.fill(ctx, d, in.Offset, true); err != nil {
			return err
		}
		left := lifetime - f.rt.Now().Sub(d.last.at)
		for i := in.Offset; i < uint64(len(d.entries)); i++ {
			entry := out.AddDirLookupEntry(d.entry(i))
			if entry == nil {
				break
			}
			if i >= max(d.last.first, dots) && left > 0 {
				describe(d.entries[i], left, entry)
				f.expireIfLate(d.last.at, entry)
			}
		}
		return nil
	})
}
