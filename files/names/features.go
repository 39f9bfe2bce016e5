package names

import (
	"syscall"

	"strake/files"
	"strake/files/acl"
	"strake/proto/filespb"
)

// FormatFor returns the format version that a request needs.
func FormatFor(r *filespb.Request) uint32 {
	kind := r.GetCreate().GetMode() & syscall.S_IFMT
	switch {
	case featuresFor(r) != 0:
		return files.ACLFormat
	case r.GetLink() != nil || r.GetSetXattr() != nil || kind == syscall.S_IFIFO || kind == syscall.S_IFSOCK:
		return files.LinksFormat
	}
	return files.FirstFormat
}

// useFormat raises the format version of the rows, and reports false if that is not allowed.
func (s *State) useFormat(version uint32) bool {
	if version > max(s.format, s.AllowedFormat) {
		return false
	}
	s.format = max(s.format, version)
	return true
}

// featuresFor returns the features that a request puts into the index.
func featuresFor(r *filespb.Request) files.Features {
	switch op := r.Op.(type) {
	case *filespb.Request_SetAttr:
		if acl.ACL(op.SetAttr.GetAccessAcl()).Extends() || len(op.SetAttr.GetDefaultAcl()) > 0 {
			return files.ACLs
		}
	case *filespb.Request_SetDirectoryQuota:
		if !op.SetDirectoryQuota.GetRemove() {
			return files.DirectoryQuotas
		}
	}
	return 0
}

// Features returns the features that the rows have.
func (v *View) Features() files.Features { return v.features }

// NewFeatures returns the features that a request would be the first to use.
func (v *View) NewFeatures(r *filespb.Request) files.Features { return featuresFor(r) &^ v.features }

func (v *View) findFeatures() (f files.Features) {
	if v.hasRows(acls) {
		f |= files.ACLs
	}
	if v.hasRows(projects) {
		f |= files.DirectoryQuotas
	}
	return f
}

// admit fails if the format or a node does not allow what a request would put into the index (invariant F15 of package files).
func (s *State) admit(r *filespb.Request, reply *filespb.Reply) syscall.Errno {
	if !s.useFormat(FormatFor(r)) {
		return syscall.EOPNOTSUPP
	}
	if added := s.NewFeatures(r); added != 0 && s.Lacking != nil {
		if session := s.Lacking(added); session != 0 {
			reply.Holder = s.Holder(session, 0)
			return syscall.EOPNOTSUPP
		}
	}
	return 0
}
