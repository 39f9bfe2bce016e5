package archive

import (
	"context"
	"slices"

	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/repo"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
)

// NewKey returns the content of a new key file for UseKeyFile.
func NewKey() ([]byte, error) { return crypt.Generate() }

// UseKeyFile reads a file of age identities, and returns the ID of the first. That key encrypts new archives,
// and all of them decrypt. Call it before any other method. An archive whose key is missing can be listed
// and removed; reading it fails with ErrUnauthenticated. Error: ErrInvalidArgument.
func (s *Store) UseKeyFile(path string) (id string, err error) {
	s.keys, err = crypt.Load(path)
	return s.keys.Current().ID(), err
}

// openWithKey is Open with a key file, unless its name is empty.
func openWithKey(url string, cfg s3.Config, keyFile string) (*Store, error) {
	s, err := Open(url, cfg)
	if err != nil || keyFile == "" {
		return s, err
	}
	if _, err := s.UseKeyFile(keyFile); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// baseFor returns the volume's newest archive if it has the current key. If its key is missing, that is
// probably a mistake, which would store the data in the clear or under a key that nobody keeps.
func (s *Store) baseFor(ctx context.Context, n layout.VolumeName) (*repo.Record, error) {
	base, err := newest(ctx, s.repo(n))
	if base == nil {
		return nil, err
	}
	if _, err := s.keys.Find(base.Manifest.Key()); err != nil {
		return nil, &errs.Error{Kind: errs.KindOf(err), Message: "the volume's newest archive, @" + base.Snapshot, Cause: err,
			Hint: errs.HintOf(err) + "; if that key is lost, or to stop encrypting, create one archive with `strake archive create --full`"}
	}
	if base.Manifest.Key() != s.keys.Current().ID() {
		return nil, nil
	}
	return base, nil
}

// hasArchiveOf reports whether all archives with the source's name were made of its very snapshot. That needs no key.
func (s *Store) hasArchiveOf(ctx context.Context, src *source) bool {
	records, err := s.repo(src.name).Named(ctx, src.name.Snapshot)
	want := src.manifest.Origin
	return err == nil && !slices.ContainsFunc(records, func(r repo.Record) bool {
		return isComplete(r) && (r.Manifest.Origin.Cell != want.Cell || r.Manifest.Origin.Snapshot != want.Snapshot)
	})
}

// canRead reports whether an archive has no known damage, and its key is there.
func (s *Store) canRead(a Info) bool {
	_, err := s.keys.Find(a.Key)
	return err == nil && !a.Damaged
}
