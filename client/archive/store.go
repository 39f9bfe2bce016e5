package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
)

// FormatVersion is the newest version of the archives that this package writes.
const FormatVersion = formatVersion

const formatVersion = format.Version

// Store is a prefix of a bucket that holds archives. It is safe for concurrent use.
type Store struct {
	objects  repo.Objects
	prefix   string // empty, or ends in a slash
	endpoint string
	keys     crypt.Keys
	codec    repo.Codec
	close    func()
}

// Open returns the store at s3://BUCKET[/PREFIX]. It sends no request. Errors are those of s3.Open.
func Open(url string, cfg s3.Config) (*Store, error) {
	u, err := s3.ParseURL(url)
	if err != nil {
		return nil, err
	}
	bucket, err := s3.Open(u.Bucket, cfg)
	if err != nil {
		return nil, err
	}
	return &Store{objects: bucket, prefix: u.Dir().Key, endpoint: bucket.Endpoint(), close: bucket.Close}, nil
}

// Close releases the store's connections.
func (s *Store) Close() { s.close() }

// URL returns the store's URL in its canonical form, which ends in a slash.
func (s *Store) URL() string { return s.objects.URL(s.prefix) }

func (s *Store) root() prefix.Prefix {
	return prefix.Prefix{Objects: s.objects, Dir: s.prefix, Keys: s.keys, Codec: &s.codec}
}

func (s *Store) repo(n layout.VolumeName) repo.Repo { return s.root().Repo(n) }

// States of an archive.
const (
	StateComplete   = "complete"
	StateUnfinished = "unfinished" // it is being created, or its creation was interrupted
	StateUnreadable = "unreadable" // its manifest is corrupt, cold, or of a newer version
)

// Info describes an archive. Unless it is complete, only Name, State, Problem, Cell and Key are set.
type Info struct {
	Name      string    `json:"name"` // [tenant/]volume@snapshot, or [tenant/]run@step-N
	State     string    `json:"state"`
	Problem   string    `json:"problem,omitempty"`
	Kind      string    `json:"kind,omitempty"` // snapshot, tag or checkpoint
	TakenAt   time.Time `json:"taken_at,omitzero"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	Size      int64     `json:"size_bytes"`
	Content   int64     `json:"content_bytes"`    // the bytes in non-zero blocks
	Digest    string    `json:"digest,omitempty"` // the version 2 content digest; checkpoints have none
	Cell      string    `json:"cell,omitempty"`   // the ID of the cell that it came from
	// FileSystem reports that the archive is a snapshot of a file system. It has no digest.
	FileSystem bool `json:"file_system,omitempty"`
	// Key is the ID of the key that it is encrypted with. Without that key, Digest is empty.
	Key string `json:"key,omitempty"`

	// Only List sets the remaining fields.
	Damaged bool `json:"damaged,omitempty"` // a reader has found one of its objects damaged
	Evicted bool `json:"evicted,omitempty"` // a tag was evicted to it, so it may be the only copy
	// Removed reports that its volume has been removed. RenamedTo is the volume's last name, if that differs.
	Removed   bool   `json:"volume_removed,omitempty"`
	RenamedTo string `json:"volume_renamed_to,omitempty"`
	// ExpiresAt is the date that SetExpiry has given to the archive of a removed volume.
	ExpiresAt time.Time `json:"expires_at,omitzero"`

	// RestoresAs is the name of its tag in the source cell, after the @, if the archive has a different name. It can be
	// read under either name.
	RestoresAs string `json:"restores_as,omitempty"`

	// stored is the name under which the archive's objects are stored. It differs from Name if a later
	// version has taken that name.
	stored  layout.VolumeName
	summary versions.Archive
	version versions.Version // resolved among the archives of its directory, or of its archiveSet

	superseded bool // its volume's most recent name now belongs to another volume with archives
	origin     format.Origin
	byPolicy   bool
	policy     string // policy and manual are copied from the manifest
	manual     bool
	settings   string // JSON
}

func infoOf(volume layout.VolumeName, r repo.Record) Info {
	volume.Snapshot = r.Stored()
	info := Info{Name: volume.String(), State: StateComplete, stored: volume}
	if r.Manifest != nil {
		info.origin, info.Cell = r.Manifest.Origin, r.Manifest.Origin.Cell
		info.Key, info.byPolicy, info.settings = r.Manifest.Key(), r.Manifest.ByPolicy, string(r.Manifest.Settings)
		info.policy, info.manual = r.Manifest.Policy, r.Manifest.Manual
	}
	switch m := r.Manifest; {
	case r.Draft:
		info.State = StateUnfinished
	case r.Err != nil:
		info.State, info.Problem = StateUnreadable, r.Err.Error()
	case m.FileSystem != nil:
		info.Kind, info.TakenAt, info.CreatedAt = m.Kind, m.TakenAt, m.CreatedAt
		info.FileSystem, info.Size, info.Content = true, m.FileSystem.Size, contentOf(m.Images)
	case m.Checkpoint != nil:
		info.Kind, info.TakenAt, info.CreatedAt = m.Kind, m.TakenAt, m.CreatedAt
		for rank, size := range m.Checkpoint.RankBytes {
			info.Size, info.Content = info.Size+size, info.Content+m.Images[rank+1].Content
		}
	default:
		info.Kind, info.TakenAt, info.CreatedAt = m.Kind, m.TakenAt, m.CreatedAt
		info.Size, info.Content = m.Images[0].Size, m.Images[0].Content
		if m.Encrypted == nil {
			info.Digest = m.Images[0].Digest.String()
		}
	}
	return info
}

// Result describes a transfer of an archive.
type Result struct {
	Info
	// Transferred is the data that was sent to the store, or read from it.
	Transferred int64 `json:"transferred_bytes"`
	// Existed reports that there was nothing to do, because the same data was already there.
	Existed bool `json:"existed,omitempty"`
	// VersionRemoved says that the source cell had removed the tag or checkpoint. Only RestoreAll sets it.
	VersionRemoved bool `json:"version_removed,omitempty"`
	// Warning describes an effect that the caller may not expect.
	Warning string `json:"warning,omitempty"`
}

// Progress receives the number of bytes of a phase that are done. It is called on the caller's goroutine, and may be
// nil. A total of 0 means unknown.
type Progress func(phase string, done, total int64)

// meter counts the bytes of one phase.
type meter struct {
	report      Progress
	phase       string
	done, total int64
}

func (m *meter) add(n int64) {
	m.done += n
	if m.report != nil {
		m.report(m.phase, m.done, m.total)
	}
}

func isComplete(r repo.Record) bool { return !r.Draft && r.Err == nil }

// List returns the archives of a volume, or of a tenant if name is "TENANT/", or all of them if
// it is empty. The archives of each volume are in the order in which their snapshots were taken.
// A volume's name also selects the archives that it has under its former names. A name with a snapshot selects the archive
// that was made under it, and then the one that Restore would read, if that is a different archive.
func (s *Store) List(ctx context.Context, name string) ([]Info, error) {
	volumes, err := s.root().Volumes(ctx, name)
	if err != nil {
		return nil, errs.Wrap(err, "list archives")
	} else if name == "" || strings.HasSuffix(name, "/") {
		return s.listDirectories(ctx, volumes)
	}
	head := headOf(volumes[0])
	list, err := s.listDirectories(ctx, s.directoriesOf(ctx, volumes[0]))
	if volumes[0].Snapshot != "" {
		return list, err
	}
	return inOrderTaken(slices.DeleteFunc(list, func(a Info) bool { return headOf(a.name()) != head && a.RenamedTo != head })), err
}

// listDirectories returns the archives that were created under the given names, which must be sorted by tenant.
func (s *Store) listDirectories(ctx context.Context, volumes []layout.VolumeName) (list []Info, _ error) {
	for _, tenant := range byTenant(volumes) {
		var archives []Info
		for _, n := range tenant {
			more, err := s.listVolume(ctx, n)
			if err != nil {
				return list, errs.Wrap(err, "list archives")
			}
			archives = append(archives, more...)
		}
		if err := s.follow(ctx, tenant[0].Tenant, archives); err != nil && !repo.IsUnreadable(err) {
			return list, errs.Wrap(err, "list archives")
		}
		list = append(list, archives...)
	}
	return list, nil
}

// name returns the parts of the archive's name.
func (a Info) name() layout.VolumeName {
	n, _ := layout.ParseVolumeName(a.Name) // a store lists only valid names, except for those that no call can read
	return n
}

// listVolume describes the archives in a directory, or those that n resolves to if it names a snapshot.
func (s *Store) listVolume(ctx context.Context, n layout.VolumeName) (list []Info, _ error) {
	d, err := s.readDirectory(ctx, n)
	if err != nil {
		return nil, err
	}
	damaged, err := s.repo(n).Damage(ctx)
	if err != nil {
		return nil, err
	}
	list = d.list(n.Snapshot)
	for i, a := range list {
		if a.State != StateComplete {
			continue
		}
		found, err := s.repo(n).DamageOf(ctx, d.record(a.stored.Snapshot).Manifest, damaged)
		if err != nil {
			return nil, err
		}
		if len(found) > 0 {
			list[i].Damaged, list[i].Problem = true, a.Name+" has "+layout.CountText(len(found), "damaged object", "damaged objects")
		}
	}
	return list, nil
}

func inOrderTaken(list []Info) []Info {
	slices.SortStableFunc(list, func(a, b Info) int {
		return cmp.Or(a.TakenAt.Compare(b.TakenAt), cmp.Compare(a.origin.Snapshot, b.origin.Snapshot))
	})
	return list
}

func parseName(name string) (layout.VolumeName, error) {
	n, err := layout.ParseVolumeName(name)
	if err == nil && n.Snapshot == "" {
		return n, errs.New(errs.InvalidArgument, "", "%q names a volume, not a snapshot", name).
			WithHint("write VOLUME@SNAPSHOT; `strake snapshot create` takes a snapshot")
	}
	return n, errs.As(err, errs.InvalidArgument, "")
}

// errNoArchive is the cause of a NotFound error for a missing archive, as opposed to a missing bucket.
var errNoArchive = errors.New("there is no such archive")

// errUnfinished is the cause of the NotFound error for a name that has only drafts.
var errUnfinished = errors.New("the archive is unfinished: it is being created, or that was interrupted")

func (s *Store) noArchive() error {
	return &errs.Error{Op: s.URL(), Kind: errs.NotFound, Cause: errNoArchive, Hint: "list the archives with `strake archive ls " + s.URL() + "`"}
}

// find returns the newest complete archive that is stored under a name.
func (s *Store) find(ctx context.Context, n layout.VolumeName) (repo.Record, error) {
	records, err := s.repo(n).Named(ctx, n.Snapshot)
	if err != nil {
		return repo.Record{}, err
	}
	return s.choose(records, "")
}

// findEvicted returns an archive that has the data of an evicted tag. A standby may have renamed the tag.
func (s *Store) findEvicted(ctx context.Context, tag layout.VolumeName, digest string) (repo.Record, error) {
	records, err := s.repo(tag).Select(ctx, func(r repo.Root) bool { return versions.Stem(r.Snapshot) == versions.Stem(tag.Snapshot) })
	if err != nil {
		return repo.Record{}, err
	}
	return s.choose(records, digest)
}

// choose returns the newest complete record that has the given digest. An empty digest matches any record.
func (s *Store) choose(records []repo.Record, digest string) (_ repo.Record, err error) {
	for _, r := range slices.Backward(records) {
		if isComplete(r) && r.Manifest.Encrypted != nil {
			_, r.Err = s.keys.Find(r.Manifest.Key())
		}
		if isComplete(r) && (digest == "" || infoOf(layout.VolumeName{}, r).Digest == digest) {
			return r, nil
		}
		if !r.Draft {
			err = cmp.Or(err, r.Err)
		}
	}
	if err == nil && slices.ContainsFunc(records, func(r repo.Record) bool { return r.Draft }) {
		err = &errs.Error{Op: s.URL(), Kind: errs.NotFound, Cause: errUnfinished, Hint: "finish it with `strake archive create`, or use another archive"}
	}
	return repo.Record{}, cmp.Or(err, s.noArchive())
}
