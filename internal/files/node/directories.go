package node

import (
	"context"
	"time"

	"strake/internal/files"
	"strake/internal/files/dircache"
	"strake/internal/files/filespb"
)

func (fs *FS) learnDirectories(r *filespb.Request, reply *filespb.Reply, began time.Time) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.directories.Learn(r, reply, began)
}

func (fs *FS) knownDirectory(dir files.Inode, name string) (Attr, bool) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	a, ok := fs.directories.Find(dircache.Name{Dir: dir, Name: name}, fs.cfg.RT.Now())
	if !ok {
		return Attr{}, false
	}
	return attrOf(a), true
}

// Top returns the attributes of the top directory, as Lookup does for others.
func (fs *FS) Top(ctx context.Context) (Attr, error) {
	if a, ok := fs.knownDirectory(0, ""); ok {
		return a, nil
	}
	a, _, err := fs.GetAttr(ctx, files.RootInode)
	return a, err
}
