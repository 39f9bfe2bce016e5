package redo

import (
	"slices"
	"sort"

	"strake/files"
)

// edit is a change of the content.
type edit struct {
	resize         bool // offset is the new size
	offset, length uint64
	at             int // where the encoded log has the bytes of a write
}

func (e edit) end() uint64 { return e.offset + e.length }

// Overlay applies the log to p, which yields the file's present content (invariant R1 in doc.go). p must
// hold the base version's bytes at off, with zeros past its end. Bytes that already include the changes
// stay as they are.
func (l *Log) Overlay(p []byte, off uint64) {
	end := off + uint64(len(p))
	for _, e := range l.edits {
		from := max(e.offset, off)
		switch {
		case from >= end:
		case e.resize:
			clear(p[from-off:])
		case from < e.end():
			copy(p[from-off:], l.encoded[e.at:][from-e.offset:e.length])
		}
	}
}

// Run is the blocks of a file from First to just before End.
type Run struct{ First, End uint64 }

// Dirty returns the blocks that a commit must write, in order. Every other block is either unchanged from
// the base, or a hole after the bytes that were kept.
func (l *Log) Dirty() []Run { return l.dirty }

// markDirty adds a run of blocks to the result of Dirty.
func (l *Log) markDirty(r Run) {
	first := sort.Search(len(l.dirty), func(i int) bool { return l.dirty[i].End >= r.First })
	end := sort.Search(len(l.dirty), func(i int) bool { return l.dirty[i].First > r.End })
	if first < end {
		r = Run{min(r.First, l.dirty[first].First), max(r.End, l.dirty[end-1].End)}
	}
	l.dirty = slices.Replace(l.dirty, first, end, r)
}

func (l *Log) applyWrite(e edit) {
	l.edits = append(l.edits, e)
	l.markDirty(Run{e.offset / files.BlockSize, files.Blocks(e.end())})
	l.Size = max(l.Size, e.end())
}

func (l *Log) applyResize(size uint64) {
	l.edits = append(l.edits, edit{offset: size, resize: true})
	end := files.Blocks(size)
	l.dirty = slices.DeleteFunc(l.dirty, func(r Run) bool { return r.First >= end })
	if last := len(l.dirty) - 1; last >= 0 {
		l.dirty[last].End = min(l.dirty[last].End, end)
	}
	if size < l.Size && size%files.BlockSize != 0 { // The rest of the last block must become zeros.
		l.markDirty(Run{end - 1, end})
	}
	l.Size, l.Kept, l.Resized = size, min(l.Kept, size), true
}
