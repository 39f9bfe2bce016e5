package coherence

import (
	"math"
	"time"
)

// Policy is what all inodes of a mount have in common. It does not change after the first request.
type Policy struct {
	// Lifetime is how long the kernel may use attributes.
	Lifetime time.Duration
	// Leases says that other nodes can write a file while this one has it open for writing.
	Leases   bool
	PageSize uint64
	// UnlocksEarly says that the kernel keeps at most the last page of a write locked until the reply.
	// Older kernels may keep all.
	UnlocksEarly bool
	// MapsDirect says that a descriptor with direct I/O can be mapped.
	MapsDirect bool
	// Without is a rule that a simulation has disabled. It is empty in a real mount.
	Without Rule
}

// Follows reports whether a rule is in force.
func (p *Policy) Follows(r Rule) bool { return p.Without != r }

// Revision counts the times that an inode was seen to change other than through this kernel.
type Revision uint64

// State is the part of an Inode that passes to the mount's next process as it is.
type State struct {
	Revision  Revision
	ChangedAt time.Time // when Revision last rose
	Reloads   uint64    // the last count that Reloaded was given

	Invalidated Revision // the revision at which the attributes were last invalidated
	Sized       Revision // the revision at which the kernel last had the exact size
	Dropped     Revision // the revision at which the kernel last dropped the pages
	Refreshed   Revision // the revision at which the last refresh began

	// KernelSize is the size that the kernel has, unless it has discarded the last reply.
	KernelSize uint64
	// NextAppend is the kernel's offset after the last piece of a direct append, or 0.
	NextAppend uint64
	// Leased says that a reply since the last change has let the kernel cache the attributes.
	// StaleLease says that the kernel may still cache attributes from before that change.
	Leased, StaleLease bool
}

// Inode tracks what the kernel may have cached for one inode.
type Inode struct {
	policy *Policy
	state  State
	open   descriptors
	// fills counts the requests that may have added pages to the kernel's page cache, and droppedFills is the
	// value that fills had before the kernel last dropped all pages.
	fills, droppedFills uint64
	reads               []Request // the reads since the last write, while a descriptor can write
	guards              []guard
}

// New returns an inode for which the kernel has cached nothing yet.
func New(p *Policy) Inode { return Inode{policy: p} }

// Unknown returns an inode of which the kernel may have any version, as after a crash of the mount.
func Unknown(p *Policy) Inode {
	return Inode{policy: p, state: State{Revision: 1, StaleLease: true}, fills: 1}
}

// Shows reports whether the kernel's caches are up to date for a file of the given size, so that they need
// no Refresh and no invalidation.
func (in *Inode) Shows(size uint64) bool {
	return !in.NeedsRefresh() && !in.state.StaleLease && in.state.KernelSize >= size
}

// StillShows marks an inode from Unknown as up to date. The caller must know that Shows was true when the
// mount crashed, and that the file has changed only through this kernel since. This avoids a needless
// invalidation, which could make the kernel discard a reply in flight that tells it of a smaller size
// (discarded-replies in doc.go).
func (in *Inode) StillShows(size uint64) {
	s := &in.state
	s.Refreshed, s.KernelSize, s.StaleLease, s.Leased = s.Revision, size, false, true
}

// Saved is an Inode without its descriptors, while no request or notification is in progress.
type Saved struct {
	State
	MayHavePages, WasRead bool
}

// Save is the inverse of Resume.
func (in *Inode) Save() Saved { return Saved{in.state, in.MayHavePages(), len(in.reads) > 0} }

// Resume returns an inode of an earlier process. The caller must Add its descriptors.
func Resume(p *Policy, s Saved) Inode {
	in := Inode{policy: p, state: s.State}
	if s.MayHavePages {
		in.fills = 1
	}
	if s.WasRead {
		in.reads = []Request{{Range: Range{0, math.MaxInt64}}}
	}
	return in
}
