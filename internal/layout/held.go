package layout

// Held describes the part of a branch's log that its snapshots retain.
type Held struct {
	Newest Seq // seq of the newest snapshot; 0 if there is none
	// Outlived is the seq of the newest snapshot that was the oldest on the branch when it was removed, or 0 if none
	// is known. All remaining snapshots are newer.
	Outlived Seq
}

// Holds reports whether a snapshot needs the data segment that begins at the seq first, assuming that the head still
// refers to the segment.
func (h Held) Holds(first Seq) bool { return first <= h.Newest }

// Rolls reports whether a segment is held by snapshots that are likely to be rotated out, because it has
// already outlived the snapshot at Outlived. Under rotation, the newest snapshot always holds the old
// segments. If those were never cleaned, none of the space in a segment would be reclaimed until all of its
// blocks had been overwritten. A snapshot that is meant to last remains the oldest, which keeps Outlived
// from advancing past it.
func (h Held) Rolls(first Seq) bool { return h.Holds(first) && first <= h.Outlived }
