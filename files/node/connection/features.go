package connection

import (
	"bytes"
	"syscall"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/proto/filespb"
)

// A name server of release 0.6.0 refuses the requests that concern ACLs and the quotas of directories. This file leaves
// those out for a server that may be one.

// knowsFeatures reports whether a name server is sure to run release 0.7.0 or later. The leader gives a file system that
// may have the features to no other server.
func (c *nameClient) knowsFeatures(server *filespb.NameServer) bool {
	proven := c.proven.Load()
	return c.allowsFeatures.Load() || proven != nil && bytes.Equal(proven.Secret, server.Secret)
}

// learnFormat takes the format that the leader or a name server has reported.
func (c *nameClient) learnFormat(format uint32) {
	if format >= files.ACLFormat {
		c.allowsFeatures.Store(true)
	}
}

// withoutFeatures adapts a request to a name server of release 0.6.0. It fails with EOPNOTSUPP if that cannot serve it.
func withoutFeatures(r *filespb.Request) error {
	if r.GetSetAttr().SetsACL() || r.GetSetDirectoryQuota() != nil || r.GetListDirectoryQuotas() != nil {
		return syscall.EOPNOTSUPP
	}
	if r.GetCreate().GetUmask() != 0 {
		create := proto.CloneOf(r.GetCreate())
		create.Umask = 0
		r.Op = &filespb.Request_Create{Create: create}
	}
	if r.Cache.GetConfirmed() != nil {
		r.Cache = proto.CloneOf(r.Cache)
		r.Cache.Confirmed = nil
	}
	r.Features = 0
	return nil
}
