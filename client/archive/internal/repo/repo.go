package repo

import (
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
	"strake/client/s3"
	"strake/internal/errs"
)

// smallRequests is how many manifests are read, or objects deleted, at once.
const smallRequests = 32

// Objects is an object store, with the contract of s3.Bucket.
type Objects interface {
	URL(key string) string
	Stat(ctx context.Context, key string) (s3.Object, error)
	Get(ctx context.Context, key string, off, n int64, read func(io.Reader) error) error
	Put(ctx context.Context, key string, parts ...[]byte) error
	PutNew(ctx context.Context, key string, data []byte) error
	Delete(ctx context.Context, key string) error
	List(ctx context.Context, prefix string, recursive bool) iter.Seq2[s3.Object, error]
}

// Repo is the directory of one volume's archives.
type Repo struct {
	Objects Objects
	Dir     string // ends in a slash
	Keys    crypt.Keys
	Codec   *Codec
	Known   Record // a record that the caller has just read or written, which Load does not download again
}

// Root names a draft or a manifest.
type Root struct {
	ID, Snapshot string
	Draft        bool
}

// IsHold reports whether the root protects the archive of an evicted tag. The key says so, because
// the manifest may be unreadable.
func (r Root) IsHold() bool { return strings.HasSuffix(r.ID, holdSuffix) }

const holdSuffix = "-hold"

var rootName = regexp.MustCompile(`^(` + format.IDPattern + `)@([a-z0-9._-]+)\.(draft|manifest)$`)

func (r Repo) rootKey(root Root) string {
	suffix := ".manifest"
	if root.Draft {
		suffix = ".draft"
	}
	return r.Dir + "archives/" + root.ID + "@" + root.Snapshot + suffix
}

// The directories whose keys end in ID/SHA256.
const (
	dataDir    = "data/"
	damagedDir = "damaged/"
)

func (r Repo) refKey(dir string, ref format.Ref) string {
	return r.Dir + dir + ref.Upload + "/" + ref.SHA256.String()
}

func (r Repo) dataKey(ref format.Ref) string { return r.refKey(dataDir, ref) }

// eachObject lists the objects of an upload in a directory, or those of all uploads if it is
// empty. It ignores keys of any other form.
func (r Repo) eachObject(ctx context.Context, dir, upload string, visit func(format.Ref, s3.Object)) error {
	for o, err := range r.Objects.List(ctx, r.Dir+path.Join(dir, upload)+"/", true) {
		if err != nil {
			return err
		}
		ref := format.Ref{Upload: path.Base(path.Dir(o.Key))}
		if ref.SHA256.UnmarshalText([]byte(path.Base(o.Key))) == nil && r.refKey(dir, ref) == o.Key && format.IsID(ref.Upload) {
			visit(ref, o)
		}
	}
	return nil
}

// Roots lists the roots, oldest first.
func (r Repo) Roots(ctx context.Context) (roots []Root, _ error) {
	prefix := r.Dir + "archives/"
	for o, err := range r.Objects.List(ctx, prefix, true) {
		if err != nil {
			return nil, err
		}
		if m := rootName.FindStringSubmatch(strings.TrimPrefix(o.Key, prefix)); m != nil {
			roots = append(roots, Root{m[1], m[2], m[3] == "draft"})
		}
	}
	slices.SortStableFunc(roots, func(a, b Root) int { return cmp.Compare(a.ID, b.ID) })
	return roots, nil
}

// Record is a root with its content.
type Record struct {
	Root
	Manifest *format.Manifest // nil if Err is set
	Err      error            // has the kind Version, or satisfies IsUnreadable
}

// Stored returns the name of the record's archive. A hold's object key has the tag's name instead of the
// archive's, because every release looks for the hold under that name.
func (r Record) Stored() string {
	if r.IsHold() && r.Manifest != nil {
		if _, name, _ := strings.Cut(r.Manifest.Name, "@"); versions.MayStore(name, r.Snapshot) {
			return name
		}
	}
	return r.Snapshot
}

// Load reads roots. It leaves out those that have been deleted, and the marks of aborted drafts.
func (r Repo) Load(ctx context.Context, roots []Root) ([]Record, error) {
	records := make([]Record, len(roots))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(smallRequests)
	for i, root := range roots {
		if root == r.Known.Root {
			records[i] = r.Known
			continue
		}
		group.Go(func() error {
			switch m, err := r.readManifest(ctx, root); {
			case IsUnreadable(err) || errors.Is(err, errs.Version):
				records[i] = Record{Root: root, Err: err}
			case err == nil && !m.Aborted:
				records[i] = Record{Root: root, Manifest: m}
			case !s3.IsMissing(err):
				return err
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.DeleteFunc(records, func(r Record) bool { return r.ID == "" }), err
}

// Named reads the roots of one archive, oldest first.
func (r Repo) Named(ctx context.Context, stored string) ([]Record, error) {
	records, err := r.Select(ctx, func(root Root) bool {
		return root.Snapshot == stored || root.IsHold() && versions.MayStore(stored, root.Snapshot)
	})
	return slices.DeleteFunc(records, func(r Record) bool { return r.Stored() != stored }), err
}

// Select reads some of the roots, oldest first.
func (r Repo) Select(ctx context.Context, wanted func(Root) bool) ([]Record, error) {
	roots, err := r.Roots(ctx)
	if err != nil {
		return nil, err
	}
	return r.Load(ctx, slices.DeleteFunc(roots, func(root Root) bool { return !wanted(root) }))
}

func (r Repo) readManifest(ctx context.Context, root Root) (m *format.Manifest, err error) {
	err = r.readDocument(ctx, r.rootKey(root), func(p []byte) (err error) {
		if m, err = format.DecodeManifest(p); err == nil && (m.ID != root.ID || m.Kind == "" && !root.Draft && !m.Aborted) {
			return format.Corrupt("the manifest belongs to another key")
		} else if err != nil {
			return err
		}
		return reveal(m, r.Keys)
	})
	return m, err
}

func (r Repo) readDocument(ctx context.Context, key string, decode func([]byte) error) error {
	return r.Objects.Get(ctx, key, 0, 0, func(body io.Reader) error {
		p, err := io.ReadAll(io.LimitReader(body, format.MaxDocumentBytes))
		if err == nil {
			err = decode(p)
		}
		return errs.Wrap(err, "read %s", r.Objects.URL(key))
	})
}

// exists reports whether a root exists.
func (r Repo) exists(ctx context.Context, root Root) (bool, error) {
	_, err := r.Objects.Stat(ctx, r.rootKey(root))
	if s3.IsMissing(err) {
		return false, nil
	}
	return err == nil, err
}

// Newest returns a volume's newest complete archive, or nil.
func (r Repo) Newest(ctx context.Context) (*Record, error) {
	roots, err := r.Roots(ctx)
	if err != nil {
		return nil, err
	}
	return r.NewestOf(ctx, roots)
}

// NewestOf is Newest for a caller that has listed the roots.
func (r Repo) NewestOf(ctx context.Context, roots []Root) (*Record, error) {
	for _, root := range slices.Backward(roots) {
		if root.Draft || root.IsHold() { // a hold duplicates an archive that may be old
			continue
		}
		if records, err := r.Load(ctx, []Root{root}); err != nil {
			return nil, err
		} else if len(records) == 1 && records[0].Err == nil {
			return &records[0], nil
		}
	}
	return nil, nil
}
