package versions

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"strake/client/archive/internal/format"
	"strake/internal/layout"
)

// Archive is the summary of a manifest. It never changes.
type Archive struct {
	Root   string // the manifest's ID
	Key    string // the name in the manifest's key
	Dir    string // the volume's name when it was archived
	Stored string // the archive's name in that directory; only a hold's Key can differ from it
	Source string // the version's name in its cell, or "" if the manifest does not determine it

	Kind               string
	Origin             format.Origin
	Setback            uint64
	TakenAt, CreatedAt time.Time
	Digest             string        // set only for a tag, unless its key is missing
	Size               int64         // set only for a tag
	Step               int64         // set only for a checkpoint
	Every              time.Duration // the period of the policy that archives its volume, or 0
}

// Summarize returns what a manifest says about an archive that is stored under a name. It leaves Key and Every empty.
func Summarize(dir, stored string, m *format.Manifest) Archive {
	a := Archive{Root: m.ID, Dir: dir, Stored: stored, Source: m.SourceName, Kind: m.Kind, Origin: m.Origin, Setback: m.Setback,
		TakenAt: m.TakenAt, CreatedAt: m.CreatedAt}
	if m.Kind == format.KindTag && m.Encrypted == nil {
		a.Digest, a.Size = m.Images[0].Digest.String(), m.Images[0].Size
	}
	if m.Checkpoint != nil {
		a.Step = m.Checkpoint.Step
	}
	// Earlier releases did not record the name. A tag that is stored as v1.2, and has the ID 2, may be v1 or v1.2.
	switch short := a.WithoutID(); {
	case layout.CheckName("", a.Source) == nil:
	case short == stored || m.Manual:
		a.Source = stored
	case layout.IsScheduledSnapshot(short) || len(stored) > layout.MaxName:
		a.Source = short
	case m.Kind == format.KindTag:
		a.Source = ""
	default:
		a.Source = stored
	}
	return a
}

// WithoutID returns the stored name without its suffix, if the suffix is the version's ID.
func (a Archive) WithoutID() string {
	return strings.TrimSuffix(a.Stored, fmt.Sprint(".", a.Origin.Snapshot))
}

// Rank is the sort key for the versions of one cell (V3 in doc.go). It is the snapshot ID minus the
// setback, which is not zero only for an old version that reached its cell after a newer one, as in a
// restore.
func (a Archive) Rank() int64 { return int64(a.Origin.Snapshot - a.Setback) }

// HasDataOf reports whether two archives are known to hold tags with the same data.
func (a Archive) HasDataOf(b Archive) bool {
	return a.Digest != "" && a.Digest == b.Digest && a.Size == b.Size
}

// ID identifies a version among those of all cells.
type ID struct {
	Cell     string `json:"cell"`
	Snapshot uint64 `json:"snapshot"`
}

// ID returns the ID of the archive's version.
func (a Archive) ID() ID { return ID{a.Origin.Cell, a.Origin.Snapshot} }

// Sort orders a list, oldest first. Only the versions of different cells are compared by their times.
func Sort[T any](list []T, archive func(T) Archive) {
	slices.SortStableFunc(list, func(x, y T) int {
		a, b := archive(x), archive(y)
		return cmp.Or(a.TakenAt.Compare(b.TakenAt), cmp.Compare(a.Origin.Snapshot, b.Origin.Snapshot), a.CreatedAt.Compare(b.CreatedAt))
	})
	byCell := map[string][]T{}
	for _, x := range list {
		cell := archive(x).Origin.Cell
		byCell[cell] = append(byCell[cell], x)
	}
	for _, own := range byCell {
		slices.SortStableFunc(own, func(x, y T) int { return cmp.Compare(archive(x).Rank(), archive(y).Rank()) })
	}
	for i, x := range list {
		cell := archive(x).Origin.Cell
		list[i], byCell[cell] = byCell[cell][0], byCell[cell][1:]
	}
}
