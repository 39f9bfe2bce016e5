package coherence

// Descriptor says how an open file uses the kernel's pages.
type Descriptor struct {
	Reads, Writes, Appends bool
	// Direct says that the mount has given it direct I/O, whether or not it has O_DIRECT.
	Direct bool
}

// descriptors counts an inode's open files by their kinds.
type descriptors struct{ cachedReaders, cachedWriters, directWriters int }

func (c *descriptors) add(d Descriptor, n int) {
	if d.Reads && !d.Direct {
		c.cachedReaders += n
	}
	if d.Writes && !d.Direct {
		c.cachedWriters += n
	}
	if d.Writes && d.Direct {
		c.directWriters += n
	}
}

func (c *descriptors) written() bool { return c.cachedWriters+c.directWriters > 0 }

// Opening is the answer to an open.
type Opening struct {
	Direct, KeepPages bool
	// CatchUp says that the reply must wait for a Refresh (refresh.go), if one is needed or running.
	CatchUp bool
	// Revision is the value to pass to OpenReturned.
	Revision Revision
}

// Open decides how a new descriptor uses the kernel's pages. The caller must then Add the descriptor.
// reloads is the count that Reloaded takes.
func (in *Inode) Open(d Descriptor, reloads uint64) Opening {
	p, s := in.policy, &in.state
	if !in.open.written() {
		s.Reloads = reloads
	}
	return Opening{
		Direct:    in.bypassesPages(d),
		KeepPages: s.Dropped == s.Revision || !p.Follows(FreshPages),
		CatchUp:   p.Leases && in.open.written() && p.Follows(RefreshOnOpen),
		Revision:  s.Revision,
	}
}

// bypassesPages reports whether a new descriptor gets direct I/O. That keeps the kernel from caching an
// append at its own end of the file, which another node's append may have outdated. But a buffered read
// that races with a direct append could return the zeros that followed the old end of the file
// (late-size-check in doc.go). So a file never has both a direct writer and a buffered reader, and the
// descriptor that was opened first determines the mode.
func (in *Inode) bypassesPages(d Descriptor) bool {
	switch p := in.policy; {
	case !p.Leases || !p.MapsDirect || !p.Follows(DirectAppend):
		return false
	case d.Appends && d.Writes:
		return in.open.cachedReaders == 0
	}
	return d.Reads && in.open.directWriters > 0
}

// Add records that a descriptor is open.
func (in *Inode) Add(d Descriptor) { in.open.add(d, 1) }

// OpenReturned records that a descriptor is in use, so its open has dropped the older pages.
func (in *Inode) OpenReturned(r Revision) { in.state.Dropped = max(in.state.Dropped, r) }

// Remove undoes Add.
func (in *Inode) Remove(d Descriptor) {
	in.open.add(d, -1)
	if !in.open.written() {
		in.reads = nil
	}
}

// Route classifies a write by how it has used the kernel's page cache.
type Route int

const (
	// CachedWrite is in the kernel's pages, at the right offset.
	CachedWrite Route = iota
	// CachedAppend is in the kernel's pages, at what may not be the end of the file.
	CachedAppend
	// DirectWrite has O_DIRECT, so the kernel keeps its cached pages coherent itself. Without write leases,
	// appends take this route too, because the kernel's size is exact.
	DirectWrite
	// UncachedWrite has bypassed the pages by the mount's choice, so the mount must drop them.
	UncachedWrite
	// UncachedAppend has bypassed the pages, and may belong at another offset.
	UncachedAppend
)

// RouteOf returns the route of a write. Its flags may differ from those of the descriptor's open.
func (p *Policy) RouteOf(d Descriptor, oAppend, oDirect bool) Route {
	appends, cached := oAppend && p.Follows(AppendAtEnd), !oDirect && !d.Direct
	switch {
	case cached && appends:
		return CachedAppend
	case cached:
		return CachedWrite
	case appends && p.Leases:
		return UncachedAppend
	case d.Direct && p.Follows(WriteThroughPages):
		return UncachedWrite
	}
	return DirectWrite
}
