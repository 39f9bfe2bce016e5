package archive

import (
	"context"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/internal/layout"
)

// The tests are outside the package, because the cell that they start imports it.
var (
	EvictConfirmed     = (*Store).evict
	ExpiredOf          = expiredOf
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

func LookUp(s *Store, ctx context.Context, name string) (layout.VolumeName, repo.Record, error) {
	found, err := s.lookUp(ctx, name)
	return found.name, found.Record, err
}

// WithoutSourceName returns a manifest as release 0.4.0 would have written it.
func WithoutSourceName(object []byte) []byte {
	m, _ := format.DecodeManifest(object)
	m.SourceName, m.Setback = "", 0
	object, _ = m.Encode()
	return object
}
