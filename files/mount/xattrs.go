package mount

import (
	"context"
	"strings"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"strake/files"
	"strake/proto/filespb"
)

// The kernel and tools such as ls ask for capabilities and security labels all the time. A
// file system stores none, so the mount answers by itself. It also knows from an inode's attributes
// whether the inode has any extended attributes.

func (f *fileSystem) GetXAttr(_ <-chan struct{}, in *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	find := f.xattrs
	switch {
	case name == files.QuotaXattr:
		return f.showQuotas(in, dest)
	case isACL(name) && f.enforcesACLs:
		find = f.acls
	case !strings.HasPrefix(name, files.XattrPrefix):
		return 0, fuse.ENOTSUP
	}
	list, status := find(in)
	if status != fuse.OK {
		return 0, status
	}
	for _, x := range list {
		if string(x.Name) == name {
			return fit(dest, x.Value)
		}
	}
	return 0, fuse.ENODATA
}

func (f *fileSystem) ListXAttr(_ <-chan struct{}, in *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	list, status := f.xattrs(in)
	if status != fuse.OK {
		return 0, status
	}
	acls, status := f.acls(in)
	if status != fuse.OK {
		return 0, status
	}
	var names []byte
	for _, x := range append(acls, list...) {
		names = append(append(names, x.Name...), 0)
	}
	return fit(dest, names)
}

// fit copies an answer if there is room for it. A caller that only wants the size passes an empty buffer.
func fit(dest, answer []byte) (uint32, fuse.Status) {
	if copy(dest, answer) < len(answer) {
		return uint32(len(answer)), fuse.ERANGE
	}
	return uint32(len(answer)), fuse.OK
}

func (f *fileSystem) xattrs(in *fuse.InHeader) (list []*filespb.Xattr, _ fuse.Status) {
	inode := f.ids.Inode(in.NodeId)
	if f.inodes.lacksXattrs(inode) {
		return nil, fuse.OK
	}
	status := f.requests.Run(in, func(ctx context.Context) (err error) {
		list, err = f.fs.Xattrs(ctx, inode)
		return err
	})
	return list, status
}

// lacksXattrs reports whether attributes that the kernel could still use say that an inode has no extended
// attributes.
func (c *inodes) lacksXattrs(number files.Inode) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.held(number)
	return !in.hadXattrs && c.isRecent(in)
}

// isRecent reports whether the kernel could still use the attributes that it was last given. The caller holds mu.
func (c *inodes) isRecent(in *inode) bool {
	return c.rt.Now().Sub(in.describedAt) < max(attrTimeout, c.cacheNames)
}

func (f *fileSystem) SetXAttr(_ <-chan struct{}, in *fuse.SetXAttrIn, name string, value []byte) fuse.Status {
	if isACL(name) {
		return f.setACL(&in.InHeader, name, value, in.SetXAttrFlags&fuse.SETXATTR_ACL_KILL_SGID != 0)
	}
	return f.setXattr(&in.InHeader, &filespb.SetXattr{
		Xattr:     &filespb.Xattr{Name: []byte(name), Value: value},
		MustBeNew: in.Flags&unix.XATTR_CREATE != 0,
		MustExist: in.Flags&unix.XATTR_REPLACE != 0,
	})
}

func (f *fileSystem) RemoveXAttr(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	if isACL(name) {
		return f.setACL(in, name, nil, false)
	}
	return f.setXattr(in, &filespb.SetXattr{Xattr: &filespb.Xattr{Name: []byte(name)}, Remove: true})
}

func (f *fileSystem) setXattr(in *fuse.InHeader, r *filespb.SetXattr) fuse.Status {
	if !strings.HasPrefix(string(r.Xattr.Name), files.XattrPrefix) {
		return fuse.ENOTSUP
	}
	r.Inode = uint64(f.ids.Inode(in.NodeId))
	return f.requests.Run(in, func(ctx context.Context) error {
		a, err := f.fs.SetXattr(ctx, r)
		if err == nil {
			f.inodes.described(a)
		}
		if err == syscall.ESTALE { // answer as if the change had come just before the removal
			return nil
		}
		return err
	})
}
