package pagemerge

import (
	"maps"
	"slices"
	"time"

	"strake/files"
)

// KeepDropped is the minimum time for which the records of dropped pages are kept.
const KeepDropped = 10 * time.Second

// Tracker describes the blocks of one file whose cached pages differ from it. The zero value tracks
// nothing.
type Tracker struct {
	users    int // the handles through which pages can be mapped; without any, nothing is recorded
	pageSize uint64
	last     uint64 // numbers the layers and the patches
	// The records that are numbered up to dropped belong to pages that the kernel has dropped.
	// expiring is the value that dropped had at expiringSince.
	dropped, expiring uint64
	expiringSince     time.Time
	// lateWriteBacks says that a dropped page can still be written back.
	lateWriteBacks bool
	// layers holds the old extents that other nodes have replaced, oldest first. A cached page still has
	// the content of the oldest layer that covers it.
	layers []Layer
	// patches holds, by block, the bytes that went into a page on top of its layer, or of the file.
	patches map[uint64][]Patch
	// mergeCandidates has at least the blocks whose patches make NeedsMerge true.
	mergeCandidates map[uint64]bool
	// forgotten has the blocks whose records have expired, and that the kernel has not cached
	// again.
	forgotten Extents
	// writingFrom and writingTo are the range of the write in progress.
	writingFrom, writingTo uint64
}

// Layer holds the extents of one version of the file that the next version has replaced.
type Layer struct {
	Number  uint64
	Version files.Clock
	Extents Extents
}

// Patch records bytes that are known to be in the cached copy of a block, such as those of a write or of an
// earlier write-back. A merge must not mistake them for new stores through a mapping.
type Patch struct {
	Block, Number uint64
	At            int // within the block
	Data          []byte
	// Doubtful marks zeros that the kernel may or may not have put there. Such a patch applies only to the
	// bytes that are zero in the cached page.
	Doubtful bool
	// Harmless says that the same bytes were written to the file, or that their page is gone.
	Harmless bool
}

// Track adds a user. The page size is a multiple of the block size.
func (t *Tracker) Track(pageSize int) {
	t.users++
	t.pageSize = uint64(pageSize)
}

// Untrack undoes Track.
func (t *Tracker) Untrack() {
	t.users--
	if t.users == 0 {
		t.layers, t.patches, t.mergeCandidates, t.forgotten = nil, nil, nil, nil
	}
}

// Tracked reports whether there is any user.
func (t *Tracker) Tracked() bool { return t.users > 0 }

// Layers returns the layers, whose versions must stay readable. The caller must not change them.
func (t *Tracker) Layers() []Layer { return t.layers }

// Outdated reports whether the kernel may still cache a page that has a layer or a patch, and so should be
// made to drop its pages.
func (t *Tracker) Outdated() bool {
	if t.last == t.dropped {
		return false
	}
	for _, list := range t.patches {
		if t.stillCached(list) {
			return true
		}
	}
	return t.hasCachedLayer()
}

// NeedsMerge reports whether a page that the kernel holds may differ from the file in more than the
// stores of mappings. If not, a process without these records can write each page back as it is.
func (t *Tracker) NeedsMerge() bool {
	differs := func(p Patch) bool { return p.Number > t.dropped && !p.Harmless }
	for block := range t.mergeCandidates {
		if slices.ContainsFunc(t.patches[block], differs) {
			return true
		}
		delete(t.mergeCandidates, block)
	}
	return t.hasCachedLayer()
}

func (t *Tracker) hasCachedLayer() bool {
	return len(t.layers) > 0 && t.layers[len(t.layers)-1].Number > t.dropped
}

// stillCached reports whether any of a block's patches belongs to a page that was not dropped.
func (t *Tracker) stillCached(patches []Patch) bool {
	return slices.ContainsFunc(patches, func(p Patch) bool { return p.Number > t.dropped })
}

// Mark returns a value that identifies the pages that the kernel has now, for a later call of Dropped.
func (t *Tracker) Mark() uint64 { return t.last }

// Dropped records that the kernel has dropped all pages that it had when Mark returned mark. lateWriteBacks
// says that their write-backs can still arrive.
func (t *Tracker) Dropped(mark uint64, lateWriteBacks bool) {
	t.dropped, t.lateWriteBacks = max(t.dropped, mark), lateWriteBacks
	t.layers = slices.DeleteFunc(t.layers, func(l Layer) bool { return l.Number <= mark && len(l.Extents) == 0 })
}

// Expire ends the records of the pages that were dropped more than KeepDropped ago. It must be
// called regularly.
func (t *Tracker) Expire(now time.Time) {
	if now.Sub(t.expiringSince) < KeepDropped {
		return
	}
	mark := t.expiring
	t.expiring, t.expiringSince = t.dropped, now
	for len(t.layers) > 0 && t.layers[0].Number <= mark {
		for _, e := range t.layers[0].Extents {
			t.forget(e.Block, e.end())
		}
		t.layers = slices.Delete(t.layers, 0, 1)
	}
	for block, list := range t.patches {
		t.patches[block] = slices.DeleteFunc(list, func(p Patch) bool { return p.Number <= mark })
		if len(t.patches[block]) < len(list) {
			t.forget(block, block+1)
		}
	}
	maps.DeleteFunc(t.patches, func(_ uint64, list []Patch) bool { return len(list) == 0 })
	maps.DeleteFunc(t.mergeCandidates, func(block uint64, _ bool) bool { return t.patches[block] == nil })
}

func (t *Tracker) forget(from, to uint64) {
	if t.lateWriteBacks {
		t.forgotten.addHole(from, to)
	}
}

// Saved is a Tracker without its users, for the node's next process. Layer, Patch and Extent are therefore
// a stored format: later releases must read what this one has written.
type Saved struct {
	Last      uint64
	Layers    []Layer
	Patches   []Patch
	Forgotten Extents
}

// Save is the inverse of Resume.
func (t *Tracker) Save() Saved {
	s := Saved{Last: t.last, Layers: t.layers, Forgotten: t.forgotten}
	for _, block := range slices.Sorted(maps.Keys(t.patches)) {
		s.Patches = append(s.Patches, t.patches[block]...)
	}
	return s
}

// Resume returns a Tracker that counts none of the saved pages as dropped.
func Resume(s Saved) Tracker {
	t := Tracker{last: s.Last, layers: s.Layers, forgotten: s.Forgotten, patches: map[uint64][]Patch{}, mergeCandidates: map[uint64]bool{}}
	for _, p := range s.Patches {
		t.patches[p.Block] = append(t.patches[p.Block], p)
		t.mergeCandidates[p.Block] = true
	}
	return t
}
