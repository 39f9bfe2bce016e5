package coherence

// Refresh makes the kernel show what other nodes have written to a file that stays open. The mount
// invalidates the attributes, has the kernel write back and drop all pages, and then raises its
// size. Sending new attributes is not enough, because the kernel discards them while the node's own
// programs write (discarded-replies in doc.go). An inode has one refresh at a time.
type Refresh struct {
	revision Revision
	fills    uint64
}

// NeedsRefresh reports whether the inode has changed since its last refresh began.
func (in *Inode) NeedsRefresh() bool { return in.state.Refreshed != in.state.Revision }

// BeginRefresh must precede the first notification of a refresh.
func (in *Inode) BeginRefresh() Refresh {
	in.state.Refreshed = in.state.Revision
	return Refresh{in.state.Revision, in.fills}
}

// EndRefresh records that the kernel has processed all notifications of a refresh.
func (in *Inode) EndRefresh(r Refresh) {
	in.state.Dropped = max(in.state.Dropped, r.revision)
	in.droppedFills = r.fills
}

// MayHavePages reports whether the kernel may hold valid pages.
func (in *Inode) MayHavePages() bool { return in.fills != in.droppedFills }

// NeedsRaise reports whether the kernel's size may be below the file's.
func (in *Inode) NeedsRaise(size uint64) bool {
	return size > in.state.KernelSize || size > 0 && in.EverChanged()
}

// ReportSize must be called with the size in each reply that the kernel applies without the inode's lock.
// It asks for a refresh if that reply would grow the file while a buffered write may be running, because
// the kernel could then zero the written bytes (tail-zeroing in doc.go). In that case the caller must
// invalidate the attributes before it replies, so that the kernel discards the reply. A stat still returns
// the attributes in it.
func (in *Inode) ReportSize(size uint64) (refresh bool) {
	endangersWrite := in.policy.Leases && size > in.state.KernelSize && in.open.cachedWriters > 0
	if endangersWrite && in.policy.Follows(GrowthByRefresh) {
		return true
	}
	in.Resized(size)
	return false
}

// Resized records a reply that sets the kernel's size.
func (in *Inode) Resized(size uint64) {
	in.ExtendedOnlyTo(size)
	in.state.KernelSize = size
}

// Extended records that the kernel makes the file at least size bytes long. It returns the former size.
func (in *Inode) Extended(size uint64) (former uint64) {
	former = in.state.KernelSize
	in.state.KernelSize = max(former, size)
	return former
}

// ExtendedOnlyTo undoes what Extended has recorded beyond a size, after a write that failed or
// was short. A size that is too small only costs a refresh, but a size that is too large would cause a
// needed refresh to be skipped.
func (in *Inode) ExtendedOnlyTo(size uint64) {
	in.state.KernelSize = min(in.state.KernelSize, size)
	if size < in.state.NextAppend {
		in.state.NextAppend = 0
	}
}

// MayFollowPiece reports whether an earlier piece of a direct append may be unanswered. A piece is one of
// the requests into which the kernel splits a write.
func (in *Inode) MayFollowPiece(offset uint64) bool {
	return offset != in.state.NextAppend && in.policy.Follows(OrderedPieces)
}

// Appended records that a piece was appended to the file. end is the kernel's offset after that piece.
func (in *Inode) Appended(end uint64) { in.state.NextAppend = end }
