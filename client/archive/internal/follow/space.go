package follow

import (
	"slices"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
)

// Surplus returns a replica's snapshots except for the newest keep. Tags are neither counted nor returned.
func Surplus(r Replica, keep int) []Snapshot {
	steps := slices.DeleteFunc(slices.Clone(r.Snapshots), func(s Snapshot) bool { return s.IsTag })
	return steps[:max(len(steps)-keep, 0)]
}

// Eviction frees a tag's flash, once its archive is verified.
type Eviction struct {
	Tag Snapshot
	To  versions.Version
}

// Evictions returns the tags that the source has evicted. If lacksRoom is set, because a copy does not fit,
// it also returns those that the source has removed (F4 in doc.go). The replica's newest step, which is its
// copy of the newest archive, is never evicted, because a promotion needs it. Nor is a tag whose archive is
// under a former name, where staging would not find it.
func Evictions(r Replica, list []versions.Version, lacksRoom bool) (evictions []Eviction) {
	copyOf := r.identify(list)
	for _, s := range r.Snapshots {
		v := copyOf[s.ID]
		isUnwanted := v.State == versions.Evicted || v.State == versions.Removed && lacksRoom
		isArchived := s.Digest != "" && s.Digest == v.Digest && v.Dir == r.Name
		if isUnwanted && isArchived && !s.Evicted && !s.Held && s.Name != r.Newest.Snapshot {
			evictions = append(evictions, Eviction{s, v})
		}
	}
	return evictions
}

// Layers has the sizes of the objects that hold an archive's data.
type Layers map[format.Hash]int64

// ShouldRewind reports whether a replica's volume should be rolled back to its newest step before the next
// archive is copied. Each copy writes only the difference from the volume's current content, called the
// base. If the last copy was an older tag, the base is that tag, and the next copy would store a second
// time the data that next shares with newest but not with base. Rolling back avoids that, but keeps all of
// the newest step's data on flash permanently.
func ShouldRewind(base, newest, next Layers) bool {
	var saved, pinned int64
	for name, size := range newest {
		if next[name] == 0 {
			pinned += size
		} else if base[name] == 0 {
			saved += size
		}
	}
	return saved > pinned
}
