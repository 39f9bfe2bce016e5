package archive

import "strake/client/archive/internal/repo"

// The tests are outside the package, because the cell that they start imports it.
var (
	EvictConfirmed     = (*Store).evict
	ExpiredOf          = expiredOf
	DecodeSettings     = decodeSettings
	LookUp             = (*Store).lookUp
	RepoOf             = (*Store).repo
	ScheduledSnapshots = scheduledSnapshots
)

func NewStore(objects repo.Objects, prefix string) *Store {
	return &Store{objects: objects, prefix: prefix}
}
