package node

import (
	"context"
	"syscall"
	"time"

	"strake/files"
	"strake/files/names"
	"strake/files/node/connection"
	"strake/proto/filespb"
)

// refusalLogInterval is the least time between two warnings about refused ACLs. One copy of a tree can cause thousands.
const refusalLogInterval = 10 * time.Second

// SetACL is SetAttr for a request that sets or removes one ACL. It fails with EOPNOTSUPP if the file system cannot have ACLs yet,
// and logs why.
func (fs *FS) SetACL(ctx context.Context, r *filespb.SetAttr) (Attr, error) {
	if removes := len(r.AccessAcl)+len(r.DefaultAcl) == 0; removes { // cp does that for each directory, and a read is cheaper than a change.
		a, _, err := fs.GetAttr(ctx, files.Inode(r.Inode))
		if err != nil || a.With(r) == a {
			return a, err
		}
	}
	a, err := fs.SetAttr(ctx, r)
	if needsFormat := names.FormatFor(connection.SetAttrRequest(r)) == files.ACLFormat; needsFormat && err == syscall.EOPNOTSUPP {
		fs.logRefusedACL(ctx)
	}
	return a, err
}

func (fs *FS) logRefusedACL(ctx context.Context) {
	fs.mu.Lock()
	now := fs.cfg.RT.Now()
	isDue := now.Sub(fs.refusedACLAt) >= refusalLogInterval
	if isDue {
		fs.refusedACLAt = now
	}
	fs.mu.Unlock()
	if isDue {
		why := fs.unsupported(files.ACLs, fs.nodeLacking(ctx, files.ACLs))
		fs.cfg.Log.Warn("an ACL cannot be set", "cause", why.Message, "hint", why.Hint)
	}
}

// nodeLacking returns a node that does not honor a feature, or nil if the name server names none.
func (fs *FS) nodeLacking(ctx context.Context, f files.Features) *filespb.LockHolder {
	reply, _ := fs.conn.Call(ctx, &filespb.Request{Op: &filespb.Request_ListNodes{ListNodes: &filespb.ListNodes{}}}, nil)
	for _, n := range reply.GetNodes() {
		if files.Features(n.Lacks)&f != 0 {
			return &filespb.LockHolder{Session: n.Session, Owner: n.Owner}
		}
	}
	return nil
}
