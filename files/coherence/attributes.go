package coherence

import "time"

// SettleTime is how long a file must stay unchanged before the kernel may cache its attributes again. It keeps
// the invalidations of one inode much further apart than the requests of one open.
const SettleTime = time.Second

// Attributes are the inode attributes that the kernel must not use once they are stale.
type Attributes struct {
	Regular               bool
	Version, Size         uint64
	Mtime                 int64
	Mode, UID, GID        uint32 // The mode is 0 while nothing is known.
	AccessACL, DefaultACL string
}

// Differ reports whether the kernel must stop using a in favor of b. A directory's times may lag.
func (a Attributes) Differ(b Attributes) bool {
	content := a.Version != b.Version || a.Size != b.Size || a.Mtime != b.Mtime
	rights := a.Mode != b.Mode || a.UID != b.UID || a.GID != b.GID || a.otherACLs(b)
	return content && a.Regular || rights
}

func (a Attributes) otherACLs(b Attributes) bool {
	return a.AccessACL != b.AccessACL || a.DefaultACL != b.DefaultACL
}

// Observe compares attributes from the node with the newest known ones, and reports whether they replace
// the known ones. exclusive says that no other node can change the file now.
func (in *Inode) Observe(now time.Time, known, reported Attributes, exclusive bool) (newest bool) {
	newest = reported.Version >= known.Version
	if newest && known.Mode != 0 && known.otherACLs(reported) { // (cached-acls)
		in.state.StaleLease = true
	}
	switch {
	case known.Mode == 0: // It is the top directory, or an inode from before a crash.
	case exclusive: // Every change comes through the kernel.
	case newest && known.Differ(reported):
		in.Changed(now)
	case !newest && !in.EverChanged(): // This reply may create the kernel's inode before the newer one does.
		in.Changed(now)
	}
	return newest
}

// Changed records a change that did not go through this kernel, such as another node's write.
func (in *Inode) Changed(now time.Time) {
	s := &in.state
	s.Revision++
	s.ChangedAt = now
	s.StaleLease = s.StaleLease || s.Leased
	s.Leased = false
}

// Reloaded takes the number of times that the node has loaded another node's version of the file, and
// records a change if that number differs from the last one. It is called while the file is open for
// writing. Observe misses a version that is loaded together with the write lease, because the node is by
// then the exclusive writer again.
func (in *Inode) Reloaded(now time.Time, count uint64) {
	if count != in.state.Reloads {
		in.state.Reloads = count
		in.Changed(now)
	}
}

// EverChanged reports whether the inode was ever seen to change other than through this kernel.
func (in *Inode) EverChanged() bool { return in.state.Revision > 0 }

// Settled reports whether the inode has stopped changing, and the kernel has no older attributes.
func (in *Inode) Settled(now time.Time) bool {
	return !in.state.StaleLease && now.Sub(in.state.ChangedAt) >= SettleTime
}

// Lease returns how long the kernel may cache the attributes in a reply (FUSE's attribute timeout). In this
// package, an inode's lease is that permission to cache, and is unrelated to the write lease. newest is the
// result of Observe.
func (in *Inode) Lease(now time.Time, newest bool) time.Duration {
	unsettled := !newest || now.Sub(in.state.ChangedAt) < SettleTime
	if unsettled && in.policy.Follows(FreshAttributes) {
		return 0
	}
	in.state.Leased = true
	return in.policy.Lifetime
}

// HasStaleLease reports whether a lookup or an open must invalidate the attributes.
func (in *Inode) HasStaleLease() bool {
	return in.state.StaleLease && in.policy.Follows(FreshAttributes)
}

// EndLease reports whether an invalidation is needed to make the kernel ask for the attributes
// again.
func (in *Inode) EndLease() (invalidate bool) {
	invalidate = in.state.Leased || in.state.StaleLease
	in.state.Leased = false
	return invalidate
}

// Invalidated records that the kernel has dropped the attributes, and the replies in flight.
func (in *Inode) Invalidated() {
	in.state.StaleLease = false
	in.state.Invalidated = in.state.Revision
}

// CheckSize is called by an open that has just acquired the write lock. If the kernel's size is not exact,
// it becomes exact once the kernel has fetched the attributes again. The caller may then pass the revision
// to ConfirmSize.
func (in *Inode) CheckSize() (exact, invalidate bool, _ Revision) {
	s := &in.state
	exact = s.Sized == s.Revision || !in.policy.Follows(ExactSize)
	return exact, !exact && s.Invalidated != s.Revision, s.Revision
}

// ConfirmSize records that the kernel has asked for the size since CheckSize.
func (in *Inode) ConfirmSize(r Revision) { in.state.Sized = max(in.state.Sized, r) }
