package redo

import (
	"cmp"
	"slices"

	"strake/internal/files"
)

// edit is a change of the content.
type edit struct {
	resize         bool // offset is the new size
	offset, length uint64
	at             int // where the encoded log has the bytes of a write
}

func (e edit) end() uint64 { return e.offset + e.length }

// Overlay turns the base's bytes at an offset, with zeros past its end, into the file's (R1).
// Bytes that have the changes already stay as they are.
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

// Kept returns how many bytes of the base are left after the resizes, and whether there are any.
func (l *Log) Kept() (bytes uint64, resized bool) {
	bytes = l.Base.Size
	for _, e := range l.edits {
		if e.resize {
			bytes, resized = min(bytes, e.offset), true
		}
	}
	return bytes, resized
}

// Run is the blocks of a file from First to just before End.
type Run struct{ First, End uint64 }

// Dirty returns the blocks that a commit must write, in order. Each other block is either the
// base's, or a hole after the bytes that were kept.
func (l *Log) Dirty() (merged []Run) {
	var runs []Run
	if kept, _ := l.Kept(); kept < l.Base.Size && kept%files.BlockSize != 0 {
		runs = append(runs, Run{kept / files.BlockSize, files.Blocks(kept)})
	}
	limit := l.Size // of the bytes that no later resize has dropped
	for _, e := range slices.Backward(l.edits) {
		if e.resize {
			limit = min(limit, e.offset)
		} else if end := min(e.end(), limit); e.offset < end {
			runs = append(runs, Run{e.offset / files.BlockSize, files.Blocks(end)})
		}
	}
	slices.SortFunc(runs, func(a, b Run) int { return cmp.Compare(a.First, b.First) })
	for _, r := range runs {
		if last := len(merged) - 1; last >= 0 && r.First <= merged[last].End {
			merged[last].End = max(merged[last].End, r.End)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}
