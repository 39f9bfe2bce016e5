package follow

import (
	"cmp"
	"slices"
	"time"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
)

// maxFallbacks is how many archives a standby tries if the newest ones are damaged.
const maxFallbacks = 3

// Step describes an archive that was copied to a replica. A replica's newest step records how far it has
// caught up with its source. The zero value means that nothing has been copied yet.
type Step struct {
	Snapshot    string // its name in the replica
	Dir, Stored string // as in versions.Archive
	Cell        string
	Family      uint64
	Rank        int64
	TakenAt     time.Time
}

// Precedes reports whether v, an archive from the same source cell, is newer than the step.
func (s Step) Precedes(v versions.Version) bool {
	return s.Snapshot == "" || cmp.Or(cmp.Compare(v.Rank(), s.Rank), v.TakenAt.Compare(s.TakenAt)) > 0
}

// Replica is a standby's copy of a volume or a file system.
type Replica struct {
	Name      string // without its tenant
	Exists    bool
	Ended     bool // an earlier job has found that no further steps are expected
	Newest    Step
	Snapshots []Snapshot // in the order of their arrival
}

// Snapshot is a snapshot or a tag of a replica.
type Snapshot struct {
	ID      uint64
	Name    string
	IsTag   bool
	Digest  string // "" until the cell has computed it
	Size    int64
	Evicted bool
	Held    bool
}

// mayHold reports whether a snapshot can be the copy of a tag. Until both digests are known, it can compare
// only their names.
func (r Replica) mayHold(s Snapshot, v versions.Version) bool {
	if !s.IsTag || v.Kind != format.KindTag || r.Newest.Precedes(v) {
		return false
	}
	if s.Digest == "" || v.Digest == "" {
		return slices.Contains([]string{v.Name, v.Source, v.Stored, versions.WithID(v.Stored, v.Origin.Snapshot)}, s.Name)
	}
	return s.Digest == v.Digest && s.Size == v.Size && versions.MayStore(s.Name, v.Source)
}

// identify matches the replica's tags with the archived versions that they are copies of. The result is
// keyed by the tag's ID, and omits the tags that have no archive.
func (r Replica) identify(list []versions.Version) map[uint64]versions.Version {
	byStem := map[string][]versions.Version{}
	for _, v := range slices.Backward(list) {
		byStem[versions.Stem(v.Name)] = append(byStem[versions.Stem(v.Name)], v)
	}
	found := map[uint64]versions.Version{}
	for _, s := range r.Snapshots {
		for _, v := range byStem[versions.Stem(s.Name)] {
			if _, known := found[s.ID]; r.mayHold(s, v) && (!known || v.Name == s.Name) {
				found[s.ID] = v
			}
		}
	}
	return found
}
