package mount

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/files/filespb"
)

// directory is an open directory. An offset is an index into entries, so they all stay until it is closed. The
// kernel sends one request for it at a time.
type directory struct {
	entries []*filespb.Entry
	after   string // the last name that was listed
	more    bool   // the name server has more
}

func (f *fileSystem) OpenDir(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last++
	f.dirs[f.last] = &directory{}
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

func (f *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	f.mu.Lock()
	d := f.dirs[in.Fh]
	f.mu.Unlock()
	inode := f.ids.inode(in.NodeId)
	if in.Offset == 0 || d.entries == nil {
		*d = directory{entries: []*filespb.Entry{{Name: []byte("."), Inode: uint64(inode), Mode: syscall.S_IFDIR}}, more: true}
	}
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		for d.more && uint64(len(d.entries)) <= in.Offset+1 {
			page, more, err := f.fs.List(ctx, inode, d.after)
			if err != nil {
				return err
			}
			d.entries = append(d.entries, page...)
			d.more = more
			if more {
				d.after = string(page[len(page)-1].Name)
			}
		}
		for i := in.Offset; i < uint64(len(d.entries)); i++ {
			e := d.entries[i]
			fitted := out.AddDirEntry(fuse.DirEntry{Name: string(e.Name), Ino: e.Inode, Mode: e.Mode, Off: i + 1})
			if !fitted {
				break
			}
		}
		return nil
	})
}
