package pagemerge

import (
	"bytes"
	"slices"

	"strake/files"
)

// wordBytes is the size of the aligned values that a merge never puts together from two nodes'
// stores.
const wordBytes = 8

// Differs reports whether any page in a range of bytes may differ from the file, even a dropped
// one.
func (t *Tracker) Differs(off uint64, length int) bool {
	from, to := blocksOf(off, length)
	for block := from; block < to && len(t.patches) > 0; block++ {
		if len(t.patches[block]) > 0 {
			return true
		}
	}
	return length > 0 && (t.hasLayer(from, to) || t.forgotten.covers(from, to))
}

// Base says how to turn some of the file's bytes into the bytes that their pages were originally filled
// with: read Old over them, and then call Patch.
type Base struct {
	Old     Extents
	patches []Patch
}

// Base returns the Base of a range of bytes. It reports false if the records have expired.
func (t *Tracker) Base(off uint64, length int) (b Base, known bool) {
	from, to := blocksOf(off, length)
	for _, l := range slices.Backward(t.layers) {
		first, end := l.Extents.overlapping(from, to)
		for _, e := range l.Extents[first:end] {
			e = e.clip(from, to)
			b.Old.replace(e.Block, e.end(), e)
		}
	}
	for block := from; block < to; block++ {
		b.patches = append(b.patches, t.patches[block]...)
	}
	return b, !t.forgotten.covers(from, to)
}

// Patch completes the base of the bytes at an offset. cached is what their pages hold now.
func (b Base) Patch(base, cached []byte, off uint64) {
	for _, p := range b.patches {
		start := p.Block*files.BlockSize + uint64(p.At)
		for at := max(start, off); at < min(start+uint64(len(p.Data)), off+uint64(len(base))); at++ {
			if !p.Doubtful || cached[at-off] == 0 {
				base[at-off] = p.Data[at-start]
			}
		}
	}
}

// SetWriting records the range of the write in progress. It is empty if there is none.
func (t *Tracker) SetWriting(from, to uint64) { t.writingFrom, t.writingTo = from, to }

// WritingWithin returns the index range, within the n bytes at offset off, that the write in progress covers.
func (t *Tracker) WritingWithin(off uint64, n int) (from, to int) {
	index := func(at uint64) int { return int(min(max(at, off)-off, uint64(n))) }
	return index(t.writingFrom), index(t.writingTo)
}

// TakeWritten must be called before Merge if a write is in progress in the index range [from, to). Unlike a
// store, a write has a known range, so each word that it has changed is copied into stored as a whole. The
// write may not have reached the other words yet.
func TakeWritten(stored, base, cached []byte, from, to int) {
	for at := from; at < to; {
		end := min(at-at%wordBytes+wordBytes, to)
		if !bytes.Equal(base[at:end], cached[at:end]) {
			copy(stored[at:end], cached[at:end])
		}
		at = end
	}
}

// Merge copies each byte of cached that differs from base into stored, which holds the file's bytes. If it
// fails, it returns the index of the word in conflict.
func Merge(stored, base, cached []byte) (conflict int, ok bool) {
	for at := 0; at < len(cached); at += wordBytes {
		end := min(at+wordBytes, len(cached))
		if bytes.Equal(base[at:end], cached[at:end]) {
			continue
		}
		ok = mergeWord(stored[at:end], base[at:end], cached[at:end])
		if !ok {
			return at, false
		}
	}
	return 0, true
}

// mergeWord merges one word: it copies into stored the bytes in which cached differs from base. It fails if
// the page and the file have changed one byte to different values, and only the file has changed another
// byte. The mapping may have stored to that second byte too, without changing its value.
func mergeWord(stored, base, cached []byte) (ok bool) {
	var bothChangedAByte, onlyFileChangedAByte bool
	for i := range stored {
		differs := stored[i] != base[i] && stored[i] != cached[i]
		if cached[i] == base[i] {
			onlyFileChangedAByte = onlyFileChangedAByte || differs
		} else {
			bothChangedAByte = bothChangedAByte || differs
			stored[i] = cached[i]
		}
	}
	conflicts := bothChangedAByte && onlyFileChangedAByte
	return !conflicts
}
