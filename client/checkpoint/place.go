package checkpoint

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Place says where a checkpoint stood in the order of the run from which it is copied.
type Place struct {
	Cell string // the ID of the cell in which it was saved
	// Rank orders the checkpoints of that cell. It is comparable to the IDs of the snapshots that
	// Checkpoint.MetadataLocation names there.
	Rank    int64
	SavedAt time.Time // orders the checkpoints of different cells
}

// position is a Place as a save records it, in the name of a snapshot.
type position struct {
	cell          string // a hash
	rank, savedAt int64  // savedAt is in Unix seconds
}

var positionPattern = regexp.MustCompile(`^@copy\.([0-9a-f]{16})\.(-?[0-9]{1,19})\.(-?[0-9]{1,12})$`)

func (p Place) position() position {
	return position{cell: shortHash(p.Cell), rank: p.Rank, savedAt: p.SavedAt.Unix()}
}

func (p position) suffix() string { return fmt.Sprintf("@copy.%s.%d.%d", p.cell, p.rank, p.savedAt) }

func parsePosition(suffix string) (p position, ok bool) {
	m := positionPattern.FindStringSubmatch(suffix)
	if m == nil {
		return p, false
	}
	rank, err := strconv.ParseInt(m[2], 10, 64)
	savedAt, _ := strconv.ParseInt(m[3], 10, 64) // it has too few digits to overflow
	return position{cell: m[1], rank: rank, savedAt: savedAt}, err == nil
}

func (s *storedSave) isCopy() bool { return s.source != position{} }

// placeCopies moves each copy behind the checkpoints that its run already had, and that are more recent than
// its source. saves is sorted most recent first. A save that began after a copy stays ahead of it, whatever
// the clocks say.
func placeCopies(saves []*storedSave) {
	for i, s := range slices.Backward(saves) {
		if !s.isCopy() {
			continue
		}
		to := i
		for j := i + 1; j < len(saves); j++ {
			other := saves[j]
			if other.prefix != s.prefix || !other.published {
				continue
			}
			if !s.precedes(other) {
				break
			}
			to = j
		}
		copy(saves[i:to], saves[i+1:to+1])
		saves[to] = s
	}
}

// precedes reports whether the source of a copy is older than another checkpoint. It uses clocks only if
// no cell has seen both.
func (s *storedSave) precedes(other *storedSave) bool {
	switch {
	case s.process == other.process && s.call != 0 && other.call != 0:
		return s.call < other.call
	case s.source.cell == other.source.cell:
		return s.source.rank < other.source.rank
	case s.source.cell == other.local.cell:
		return s.source.rank < other.local.rank
	}
	savedAt := cmp.Or(other.source, other.local).savedAt
	return s.source.savedAt < savedAt || s.source.savedAt == savedAt && s.step < other.step
}
