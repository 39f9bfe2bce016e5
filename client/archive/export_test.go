package archive

import (
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
)

// The tests are outside the package, because the cell that they start imports it.
var (
	EvictConfirmed     = (*Store).evict
	ExpiredOf          = expiredOf
	LookUp             = (*Store).lookUp
	RepoOf             = (*Store).repo
	ScheduledSnapshots = scheduledSnapshots
)

func NewStore(objects repo.Objects, prefix string) *Store {
	return &Store{objects: objects, prefix: prefix, close: func() {}}
}

// WithoutMaker returns a manifest as a release before 0.4.0 would have written it.
func WithoutMaker(object []byte) []byte {
	m, _ := format.DecodeManifest(object)
	m.Policy, m.Manual, m.Origin.Family = "", false, 0
	object, _ = m.Encode()
	return object
}
