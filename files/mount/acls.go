package mount

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/acl"
	"strake/files/fusemount"
	"strake/files/node"
	"strake/proto/filespb"
)

// The kernel enforces ACLs, and reads them as extended attributes. It forgets an inode's ACLs at each lookup and whenever it
// asks for the attributes, so it reads them again for most steps of a path. They are part of the attributes, so the mount
// answers from those that it has last given to the kernel. The mode and the ACL of one check thus belong together.

func isACL(name string) bool { return name == acl.AccessName || name == acl.DefaultName }

// lacksACLs reports whether an earlier process has made a mount without ACLs. c may be nil.
func lacksACLs(c *fusemount.Connection) bool { return c.Takeovers() > 0 && !c.HasACLs() }

// aclsOf returns the ACLs of an inode as programs see them.
func aclsOf(a node.Attr) (list []*filespb.Xattr) {
	if a.AccessACL != "" {
		list = append(list, &filespb.Xattr{Name: []byte(acl.AccessName), Value: []byte(a.AccessACL.WithMode(a.Mode))})
	}
	if a.DefaultACL != "" {
		list = append(list, &filespb.Xattr{Name: []byte(acl.DefaultName), Value: []byte(a.DefaultACL)})
	}
	return list
}

func (f *fileSystem) acls(in *fuse.InHeader) (list []*filespb.Xattr, _ fuse.Status) {
	if !f.enforcesACLs {
		return nil, fuse.OK
	}
	number := f.ids.Inode(in.NodeId)
	last, isRecent := f.inodes.recent(number)
	if isRecent {
		return aclsOf(last), fuse.OK
	}
	status := f.requests.Run(in, func(ctx context.Context) error {
		a, _, err := f.getAttr(ctx, number)
		if err == syscall.ESTALE && last.Mode != 0 { // It has been removed.
			a, err = last, nil
		}
		list = aclsOf(a)
		return err
	})
	return list, status
}

// recent returns the attributes that the kernel was last given, and reports whether it could still use them.
func (c *inodes) recent(number files.Inode) (_ node.Attr, isRecent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.held(number)
	return in.current(), c.isRecent(in)
}

// setACL sets an ACL, or removes it if the value is empty. The kernel has checked that the caller owns the inode.
func (f *fileSystem) setACL(in *fuse.InHeader, name string, value []byte, clearSetGID bool) fuse.Status {
	if !f.enforcesACLs {
		return fuse.ENOTSUP
	}
	list, errno := acl.Parse(value)
	if errno != 0 {
		return fuse.Status(errno)
	}
	r := &filespb.SetAttr{Inode: uint64(f.ids.Inode(in.NodeId))}
	if name == acl.AccessName {
		r.AccessAcl, r.ClearSetgid = []byte(list), clearSetGID
	} else {
		r.DefaultAcl = []byte(list)
	}
	return f.requests.Run(in, func(ctx context.Context) error {
		defer f.recordFileByNumber(files.Inode(r.Inode))
		a, err := f.fs.SetACL(ctx, r)
		if err == nil {
			f.inodes.described(a)
		}
		if err == syscall.ESTALE { // answer as if the change had come just before the removal
			return nil
		}
		return err
	})
}
