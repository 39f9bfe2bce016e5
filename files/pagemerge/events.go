package pagemerge

import (
	"bytes"
	"slices"

	"strake/files"
)

// Replaced records that another node has changed the file, as a new Layer (tracker.go defines layers and
// patches). old has the extents that the given version had in the changed ranges.
func (t *Tracker) Replaced(version files.Clock, old Extents) {
	if t.Tracked() && len(old) > 0 {
		t.last++
		t.layers = append(t.layers, Layer{t.last, version, old})
	}
}

// Distrust records that none of the kernel's pages may be written back until it was read again.
func (t *Tracker) Distrust() {
	if t.Tracked() {
		t.forgotten.addHole(0, files.Blocks(files.MaxFileBytes))
		t.last++
		t.layers = append(t.layers, Layer{Number: t.last}) // It makes the pages outdated until they are dropped.
	}
}

// Renewed records that the kernel's cached pages equal the file again in a range of blocks.
func (t *Tracker) Renewed(from, to uint64) {
	for i := range t.layers {
		t.layers[i].Extents.replace(from, to)
	}
	for block := from; block < to && len(t.patches) > 0; block++ {
		delete(t.patches, block)
	}
	t.forgotten.replace(from, to)
}

// Copied records bytes that went into the pages, but perhaps not into the file.
func (t *Tracker) Copied(p []byte, off uint64) {
	if t.Tracked() {
		forEachBlock(p, off, t.patch)
	}
}

// Wrote records bytes that went both into the file and into the pages.
func (t *Tracker) Wrote(p []byte, off uint64) {
	if !t.Differs(off, len(p)) {
		return
	}
	forEachBlock(p, off, func(block uint64, at int, part []byte) {
		if len(part) == files.BlockSize {
			t.Renewed(block, block+1)
		} else if t.cachedCopyDiffers(block) {
			t.confirm(block, at, part)
			t.add(Patch{Block: block, At: at, Data: slices.Clone(part), Harmless: true}, t.patches[block])
		}
	})
}

// confirm marks a block's last patch as harmless if the same bytes have just been written to the file. This
// happens when an append lands where the kernel has copied it.
func (t *Tracker) confirm(block uint64, at int, written []byte) {
	if list := t.patches[block]; len(list) > 0 {
		last := &list[len(list)-1]
		last.Harmless = last.Harmless || last.At == at && bytes.Equal(last.Data, written)
	}
}

// Merged records that the data of a write-back has become its pages' base: the content with which the next
// write-back is compared.
func (t *Tracker) Merged(p []byte, off uint64) {
	forEachBlock(p, off, func(block uint64, at int, part []byte) {
		if t.cachedCopyDiffers(block) {
			t.patch(block, at, part)
		}
	})
}

// Truncated records that the file and the pages were cut at an offset.
func (t *Tracker) Truncated(size uint64) { t.Wrote(t.tail(size), size) }

// MissedAppend records that an append has extended the file from the given size, without updating the
// cached last page.
func (t *Tracker) MissedAppend(size uint64) {
	forEachBlock(t.tail(size), size, func(block uint64, at int, zeros []byte) {
		onTop := t.patches[block]
		if !t.hasLayer(block, block+1) && !t.hasPatchFrom(block, at) {
			t.add(Patch{Block: block, At: at, Data: zeros}, nil)
			t.patches[block] = append(t.patches[block], onTop...)
		}
	})
}

// TailDropped records that the kernel has dropped the page that was the file's last when the file had the
// given size. It applies only to the page's content as of mark. The page's records stay, in case a
// write-back arrives late.
func (t *Tracker) TailDropped(mark, size uint64) {
	forEachBlock(t.tail(size), size, func(block uint64, _ int, _ []byte) {
		for i, p := range t.patches[block] {
			t.patches[block][i].Harmless = p.Harmless || p.Number <= mark
		}
	})
}

// MayBeCut records that the kernel believes the file to end at the offset end, while its real length is
// size, and may have zeroed the rest of that page.
func (t *Tracker) MayBeCut(end, size uint64) {
	forEachBlock(t.tail(end), end, func(block uint64, at int, zeros []byte) {
		if block*files.BlockSize+uint64(at) < size || t.cachedCopyDiffers(block) {
			t.add(Patch{Block: block, At: at, Data: zeros, Doubtful: true}, t.patches[block])
		}
	})
}

// tail returns the zeros that follow the end of a file in its page.
func (t *Tracker) tail(size uint64) []byte {
	if !t.Tracked() {
		return nil
	}
	return make([]byte, (t.pageSize-size%t.pageSize)%t.pageSize)
}

func (t *Tracker) patch(block uint64, at int, data []byte) {
	below := t.patches[block]
	if len(data) == files.BlockSize {
		t.Renewed(block, block+1)
		below = nil
	}
	t.add(Patch{Block: block, At: at, Data: slices.Clone(data)}, below)
}

// add numbers a patch, and makes it the last of its block.
func (t *Tracker) add(p Patch, below []Patch) {
	if t.patches == nil {
		t.patches, t.mergeCandidates = map[uint64][]Patch{}, map[uint64]bool{}
	}
	if !p.Harmless {
		t.mergeCandidates[p.Block] = true
	}
	t.last++
	p.Number = t.last
	t.patches[p.Block] = append(below, p)
}

// hasPatchFrom reports whether one patch says what a block holds from some byte on.
func (t *Tracker) hasPatchFrom(block uint64, at int) bool {
	return slices.ContainsFunc(t.patches[block], func(p Patch) bool {
		return !p.Doubtful && p.At <= at && p.At+len(p.Data) == files.BlockSize
	})
}

func (t *Tracker) hasLayer(from, to uint64) bool {
	return slices.ContainsFunc(t.layers, func(l Layer) bool { return l.Extents.covers(from, to) })
}

// cachedCopyDiffers reports whether the kernel may still cache a copy of a block that differs from the file.
func (t *Tracker) cachedCopyDiffers(block uint64) bool {
	stillCached := func(l Layer) bool { return l.Number > t.dropped && l.Extents.covers(block, block+1) }
	return slices.ContainsFunc(t.layers, stillCached) || t.stillCached(t.patches[block])
}
