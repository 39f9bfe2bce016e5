package blockio

import (
	"math/bits"
	"slices"

	"strake/files"
)

const (
	// watched is how many windows a usage covers, and so about how many programs can read trees at once.
	watched = 8
	// minShareDivisor is the inverse of the share of a window that must be read to justify fetching it. A
	// single file is always less than that share.
	minShareDivisor = 3
)

// neighborUsage records which blocks of the most recent windows were read. The zero value is ready.
type neighborUsage struct {
	recent []usedWindow // the latest is last
}

type usedWindow struct {
	id     windowID
	blocks uint64 // has a bit for each block that was read
}

// note records a read of a window's bytes from one offset to another, and reports whether the other
// recent windows were worth fetching.
func (u *neighborUsage) note(id windowID, from, to int64) (dense bool) {
	current := usedWindow{id: id}
	if i := slices.IndexFunc(u.recent, func(w usedWindow) bool { return w.id == id }); i >= 0 {
		current = u.recent[i]
		u.recent = slices.Delete(u.recent, i, i+1)
	} else if len(u.recent) == watched {
		u.recent = slices.Delete(u.recent, 0, 1)
	}
	used := 0
	for _, w := range u.recent {
		used += bits.OnesCount64(w.blocks)
	}
	dense = used*minShareDivisor > len(u.recent)*windowBlocks

	for block := from / files.BlockSize; block*files.BlockSize < to; block++ {
		current.blocks |= 1 << block
	}
	u.recent = append(u.recent, current)
	return dense
}
