package coherence

import (
	"bytes"
	"slices"
)

// A read can overtake a write (early-unlock in doc.go). The kernel copies a write into its pages, and unlocks
// them before the mount has it. If it then drops one of those pages and reads it again, the mount
// may answer with the old bytes. The page would hide the write, and undo it if a mapping changed
// another part of the page. So the mount makes the kernel drop such pages. Until then it keeps a copy of
// the written bytes, called a guard, and applies that copy to any write-back of those pages.

// maxReads bounds the number of reads that are tracked individually.
const maxReads = 64

// Request is a read or a write by the kernel.
type Request struct {
	Range
	Unique uint64 // The kernel numbers its requests in the order in which it sends them.
	Thread uint32 // 0 if it is unknown
}

// guard holds the bytes that a write has put into one page, whose cached copy may lack them.
type guard struct {
	Range
	write    uint64 // the request's number
	data     []byte
	answered bool // The write has returned, so a mapping may have stored over it.
}

// Read records a read that fills the kernel's pages. It must be called before the data is read, and after
// all earlier write-backs have been applied.
func (in *Inode) Read(r Request) {
	in.fills++
	in.guards = slices.DeleteFunc(in.guards, func(g guard) bool { return !g.within(r.Range).Empty() })
	if !in.open.written() { // A write that it could overtake has an open descriptor.
		return
	}
	if len(in.reads) == maxReads {
		var all Request // With the number 0, it counts as older than any write.
		for _, earlier := range in.reads {
			all.Range = all.spanning(earlier.Range)
		}
		in.reads = append(in.reads[:0], all)
	}
	in.reads = append(in.reads, r)
}

// Copied records the arrival of a write that the kernel has put into its pages.
func (in *Inode) Copied(w Range) {
	if w.To-w.From >= in.policy.PageSize { // Writing part of a page does not make the page valid.
		in.fills++
	}
}

// Stale identifies the pages of a write that the kernel must drop.
type Stale struct {
	// Unlocked has the pages that can be dropped before the write's reply.
	Unlocked Range
	// Doubtful has the pages that the write itself may still have locked, in which case they are dropped
	// only after the reply.
	Doubtful Range
}

// ByLock splits the pages of a buffered write into those that the kernel has unlocked and those that it may
// still keep locked.
func (p *Policy) ByLock(w Range) Stale {
	lockedFrom, lastPage := w.From, p.lastPage(w)
	switch {
	case !p.UnlocksEarly:
	case lastPage.To-lastPage.From == p.PageSize:
		lockedFrom = w.To
	default:
		lockedFrom = lastPage.From
	}
	return Stale{Range{w.From, lockedFrom}, Range{lockedFrom, w.To}}
}

func (p *Policy) lastPage(w Range) Range {
	return Range{max(w.From, (w.To-1)/p.PageSize*p.PageSize), w.To}
}

// Wrote records that the node has accepted a write at the kernel's offset. No write-back may be applied
// between the write and this call. It guards the pages that it returns, until Unguard.
func (in *Inode) Wrote(w Request, data []byte, cached bool) Stale {
	for _, g := range in.guards {
		if both := g.within(w.Range); !both.Empty() {
			copy(both.Of(g.data, g.From), both.Of(data, w.From))
		}
	}
	stale := Stale{Unlocked: w.Range}
	if cached {
		stale = in.overtaken(w)
	}
	in.reads = nil // The kernel sends one write of a file at a time.
	if in.policy.Follows(GuardedWrite) {
		for _, part := range append(in.policy.Pages(stale.Unlocked), in.policy.Pages(stale.Doubtful)...) {
			in.guards = append(in.guards, guard{Range: part, write: w.Unique, data: slices.Clone(part.Of(data, w.From))})
		}
	}
	return stale
}

// overtaken returns the pages of a write that may be stale, because the kernel has read them since the
// previous write.
func (in *Inode) overtaken(w Request) (stale Stale) {
	if len(in.reads) == 0 || !in.policy.Follows(OvertakenPages) {
		return stale
	}
	all := in.policy.ByLock(w.Range)
	for _, read := range in.reads {
		both := read.within(w.Range)
		if read.Unique > w.Unique { // The read locked its pages while the write was in flight.
			stale.Unlocked = stale.Unlocked.spanning(both)
			continue
		}
		if read.Thread == w.Thread && w.Thread != 0 { // A thread's own read precedes its copy into the last page.
			both.To = min(both.To, in.policy.lastPage(w.Range).From)
		}
		stale.Unlocked = stale.Unlocked.spanning(both.within(all.Unlocked))
		stale.Doubtful = stale.Doubtful.spanning(both.within(all.Doubtful))
	}
	return stale
}

// Unguard records that the pages of a range cannot undo a write any more.
func (in *Inode) Unguard(write uint64, r Range) {
	in.guards = slices.DeleteFunc(in.guards, func(g guard) bool { return g.write == write && !g.within(r).Empty() })
}

// Answered records that the guarded writes have returned. It must be called before the reply to a write
// whose pages in Stale.Doubtful may still be cached.
func (in *Inode) Answered() {
	for i := range in.guards {
		in.guards[i].answered = true
	}
}

// WriteBack puts the guarded writes into the data of a write-back. It reports false if the data
// lacks a write that has returned. The page is then either stale or changed by a later store, and
// each guess would lose bytes in one of the two cases.
func (in *Inode) WriteBack(data []byte, offset uint64) (ok bool) {
	for _, g := range in.guards {
		both := g.within(Span(offset, len(data)))
		if both.Empty() {
			continue
		}
		cached, written := both.Of(data, offset), both.Of(g.data, g.From)
		if g.answered && !bytes.Equal(cached, written) {
			return false
		}
		copy(cached, written)
	}
	return true
}
