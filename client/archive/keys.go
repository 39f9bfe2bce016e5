package archive

import (
	"context"
	"slices"

	"strake/client"
	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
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

// openWithKey is like Open, but also loads keyFile unless it is "".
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

// checkEncryption runs for every new archive before anything is stored. Once a prefix has encrypted
// archives, storing plaintext requires the Unencrypted option, or a policy that stored plaintext there
// before.
func (s *Store) checkEncryption(ctx context.Context, src *source, o CreateOptions) error {
	switch {
	case len(s.keys) > 0 && o.Unencrypted:
		return errs.New(errs.InvalidArgument, "", "an archive cannot both have a key and be unencrypted")
	case len(s.keys) > 0:
		return s.root().MarkEncrypted(ctx)
	case src.policy != nil && mayStorePlaintext(*src.policy):
		return nil
	}
	encrypted, err := s.root().IsEncrypted(ctx, src.name)
	switch {
	case err != nil || !encrypted:
		return err
	case o.Unencrypted:
		return s.root().MarkEncrypted(ctx) // this archive may hide the volume's encrypted ones from the search
	}
	return errNeedsKey(s.URL())
}

func mayStorePlaintext(p client.Policy) bool {
	return p.Unencrypted || p.History == nil || p.History.WasPlain
}

func errNeedsKey(url string) error {
	return errs.New(errs.Unauthenticated, "", "%s has encrypted archives, and no key was given", url).
		WithHint("name the key file with --encryption-key, or store plaintext there with --unencrypted")
}

// HasEncrypted reports whether the store has had encrypted archives. Without search it reads one object,
// and misses archives that were written by releases before 0.4.0, or with S3 credentials that are confined
// to a tenant.
func (s *Store) HasEncrypted(ctx context.Context, search bool) (bool, error) {
	if search {
		return s.root().IsEncrypted(ctx, layout.VolumeName{})
	}
	return s.root().IsMarked(ctx)
}

// baseFor returns the volume's newest archive if it has the current key. It fails if that archive's key is
// missing. That is probably a mistake, and continuing would store the data in the clear or under a key that
// nobody keeps.
func (s *Store) baseFor(ctx context.Context, n layout.VolumeName, o CreateOptions) (*repo.Record, error) {
	base, err := s.repo(n).Newest(ctx)
	if base == nil {
		return nil, err
	}
	if _, err := s.keys.Find(base.Manifest.Key()); err != nil && !o.Unencrypted {
		return nil, &errs.Error{Kind: errs.KindOf(err), Message: "the volume's newest archive, @" + base.Snapshot, Cause: err,
			Hint: errs.HintOf(err) + "; if that key is lost, create one archive with a new key and --full; to stop encrypting, add --unencrypted"}
	}
	if base.Manifest.Key() != s.keys.Current().ID() {
		return nil, nil
	}
	return base, nil
}

// archiveOf returns an archive with the source's name if all archives of that name were made from the
// source's own snapshot. Otherwise it returns nil. The check needs no key.
func (s *Store) archiveOf(ctx context.Context, src *source) (m *format.Manifest) {
	records, _ := s.repo(src.name).Named(ctx, src.name.Snapshot) // the caller keeps its own error
	want := src.manifest.Origin
	for _, r := range slices.DeleteFunc(records, func(r repo.Record) bool { return !isComplete(r) }) {
		m = r.Manifest
		if m.Origin.Cell != want.Cell || m.Origin.Snapshot != want.Snapshot {
			return nil
		}
	}
	return m
}

// canRead reports whether an archive has no known damage, and its key is available.
func (s *Store) canRead(a Info) bool {
	_, err := s.keys.Find(a.Key)
	return err == nil && !a.Damaged
}

// plaintextWarning returns a warning if the caller has given a key but the archive is not encrypted.
func (s *Store) plaintextWarning(a Info) string {
	if len(s.keys) == 0 || a.Key != "" {
		return ""
	}
	return a.Name + " is not encrypted"
}
