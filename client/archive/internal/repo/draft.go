package repo

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"

	"strake/client/archive/internal/format"
	"strake/client/s3"
	"strake/internal/errs"
)

// maxResumed limits the objects of earlier attempts that a draft remembers, to 8 TiB of full chunks.
const maxResumed = 1 << 20

// ErrAborted is the cause of a failed Commit if another process has aborted the draft.
var ErrAborted = errors.New("another process has completed or removed this archive")

// Draft is an archive that this process is creating. Its Put methods are safe for concurrent use,
// and encrypt with the current key.
type Draft struct {
	// Base holds the images whose objects the draft may refer to. It may be empty.
	Base []format.Image
	// Stored lists the objects that existed after the draft was written, which protects its base from a
	// sweep. It is empty for a hold.
	Stored Inventory
	// Uploaded counts the bytes of the pages and layers that were stored.
	Uploaded atomic.Int64

	repo     Repo
	compress bool
	root     Root
	resumes  []string                 // the IDs of earlier attempts
	resumed  map[format.Hash]leftover // their objects
}

// leftover is an object of an earlier attempt.
type leftover struct{ attempt, size int32 }

// Plan says what a draft may reuse.
type Plan struct {
	Base         *Record // a complete archive, or nil
	Resume       bool    // reuse the uploads of the snapshot's other drafts
	Hold         bool    // the result protects an evicted tag
	Cell         string  // the cell that writes the archive
	Uncompressed bool
}

// Begin starts an archive of a snapshot. If the base has been removed meanwhile, the draft has none.
func (r Repo) Begin(ctx context.Context, snapshot string, plan Plan) (*Draft, error) {
	roots, err := r.Roots(ctx)
	if err != nil {
		return nil, err
	}
	if plan.Base != nil {
		roots = append(roots, plan.Base.Root)
	}
	d := &Draft{repo: r, compress: !plan.Uncompressed, root: Root{newID(roots, plan.Hold), snapshot, true}}
	for _, root := range slices.Backward(roots) {
		// S3 credentials that may not delete leave the draft of a complete archive behind. A repair must
		// not reuse that draft.
		if plan.Resume && root.Draft && root.Snapshot == snapshot && !slices.Contains(roots, Root{ID: root.ID, Snapshot: snapshot}) {
			d.resumes = append(d.resumes, root.ID)
		}
	}
	if plan.Base != nil {
		d.Base = plan.Base.Manifest.Images
	}
	encoded, err := r.encode(format.Manifest{ID: d.root.ID, Origin: format.Origin{Cell: plan.Cell}, Images: d.Base, Resumes: d.resumes})
	if err == nil {
		err = r.Objects.PutNew(ctx, r.rootKey(d.root), encoded) // a store that would refuse the commit fails before the upload
	}
	if err == nil || errors.Is(err, errs.Conflict) { // only this process writes the key (I1 in doc.go)
		roots, err = r.Roots(ctx) // check that what the draft reuses still exists (I3 in doc.go)
	}
	if err != nil {
		return nil, err
	}
	if plan.Base != nil && !slices.Contains(roots, plan.Base.Root) {
		d.Base = nil
	}
	if d.Base != nil && !plan.Hold {
		if d.Stored, err = r.Inventory(ctx); err != nil {
			return nil, err
		}
	}
	d.resumes = slices.DeleteFunc(d.resumes, func(id string) bool { return !slices.Contains(roots, Root{id, snapshot, true}) })
	return d, d.listLeftovers(ctx)
}

func (d *Draft) listLeftovers(ctx context.Context) error {
	d.resumed = map[format.Hash]leftover{}
	if len(d.resumes) == 0 {
		return nil
	}
	damaged, err := d.repo.Damage(ctx)
	if err != nil {
		return err
	}
	for attempt, id := range d.resumes {
		err := d.repo.eachObject(ctx, dataDir, id, func(ref format.Ref, o s3.Object) {
			if len(d.resumed) < maxResumed && !o.Cold && !damaged[ref] {
				d.resumed[ref.SHA256] = leftover{int32(attempt), int32(o.Size)}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Generation returns the number with which a valid ID begins.
func Generation(id string) int64 {
	generation, _ := strconv.ParseInt(id[:10], 10, 64)
	return generation
}

// newID returns an ID that sorts after those of the roots, which are the existing drafts and manifests (I4
// in doc.go).
func newID(roots []Root, hold bool) string {
	var newest int64
	for _, root := range roots {
		newest = max(newest, Generation(root.ID))
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	id := fmt.Sprintf("%010d-%x", newest+1, random)
	if hold {
		id += holdSuffix
	}
	return id
}

// PutLayer stores the listed blocks of a chunk.
func (d *Draft) PutLayer(ctx context.Context, entries []format.Entry, chunk []byte) (format.Layer, error) {
	parts := [][]byte{format.EncodeHeader(entries)}
	for rest := entries; len(rest) > 0; {
		run := adjacent(rest)
		rest = rest[len(run):]
		if !run[0].IsHole() {
			parts = append(parts, blocksOf(chunk, run))
		}
	}
	key, header := d.repo.Keys.Current(), parts[0]
	l := format.Layer{Entries: len(entries), Key: key.ID()}
	if key != nil || d.compress && slices.ContainsFunc(parts[1:], mayShrink) {
		out := objectPool.Get().(*bytes.Buffer)
		out.Reset()
		frames, compressed, err := d.repo.Codec.encodeFrames(out, header, parts[1:], key, d.compress)
		if err != nil {
			return l, err
		}
		if key == nil && !compressed {
			objectPool.Put(out)
		} else {
			defer objectPool.Put(out)
			l.Frames, parts = frames, [][]byte{out.Bytes()}
		}
	}
	var err error
	l.Ref, err = d.put(ctx, l.Name(header, key.Sum), parts)
	l.Bytes = sizeOf(parts)
	return l, err
}

// PutPage stores a page, unless one of the old ones is the same.
func (d *Draft) PutPage(ctx context.Context, page *format.Page, old []format.PageRef) (format.Ref, error) {
	key, encoded := d.repo.Keys.Current(), page.Encode()
	hash := key.Sum(encoded)
	if i := slices.IndexFunc(old, func(p format.PageRef) bool { return p.SHA256 == hash }); i >= 0 {
		return old[i].Ref, nil
	}
	var out bytes.Buffer
	if err := key.Encrypt(&out, encoded); err != nil {
		return format.Ref{}, err
	}
	return d.put(ctx, hash, [][]byte{out.Bytes()})
}

// put stores an object under a name, unless an earlier attempt already stored it.
func (d *Draft) put(ctx context.Context, name format.Hash, parts [][]byte) (format.Ref, error) {
	ref := format.Ref{SHA256: name}
	size := sizeOf(parts)
	if old, ok := d.resumed[ref.SHA256]; ok && int64(old.size) == size {
		ref.Upload = d.resumes[old.attempt]
		return ref, nil
	}
	ref.Upload = d.root.ID
	err := d.repo.Objects.Put(ctx, d.repo.dataKey(ref), parts...)
	if err == nil {
		d.Uploaded.Add(size)
	}
	return ref, err
}

func sizeOf(parts [][]byte) (size int64) {
	for _, p := range parts {
		size += int64(len(p))
	}
	return size
}

// Commit writes the manifest, which completes the archive, and sets its ID.
func (d *Draft) Commit(ctx context.Context, m *format.Manifest) (Record, error) {
	m.ID = d.root.ID
	root := Root{ID: m.ID, Snapshot: d.root.Snapshot}
	if err := d.repo.decide(ctx, root, m); err != nil {
		return Record{}, err
	}
	// A removal deletes the draft first. If a removal ran between two attempts to write the manifest, the
	// second attempt has recreated a manifest whose objects may be gone.
	if intact, err := d.repo.exists(ctx, d.root); err != nil {
		return Record{}, err
	} else if !intact {
		return Record{}, errors.Join(errs.As(ErrAborted, errs.Conflict, ""), d.repo.Objects.Delete(ctx, d.repo.rootKey(root)))
	}
	_ = d.Discard(ctx) // the archive is complete even if deleting is not permitted; Remove deletes the draft too
	return Record{Root: root, Manifest: m}, nil
}

// Discard deletes the draft. The process must not commit it afterwards.
func (d *Draft) Discard(ctx context.Context) error {
	return d.repo.Objects.Delete(ctx, d.repo.rootKey(d.root))
}

// decide commits or aborts a draft, by writing a manifest or an abort mark. It fails with ErrAborted if the
// opposite outcome was written first (I5 in doc.go).
func (r Repo) decide(ctx context.Context, root Root, m *format.Manifest) error {
	encoded, err := r.encode(*m)
	if err != nil {
		return err
	}
	if err = r.Objects.PutNew(ctx, r.rootKey(root), encoded); !errors.Is(err, errs.Conflict) {
		return err
	}
	stored, err := r.readManifest(ctx, root)
	if s3.IsMissing(err) || err == nil && stored.Aborted != m.Aborted {
		return errs.As(ErrAborted, errs.Conflict, "")
	}
	return err
}

// Abort ends another process's draft, unless that process has committed it.
func (r Repo) Abort(ctx context.Context, draft Root) error {
	// Check for a manifest first, because some stores ignore the condition of a conditional write and would
	// overwrite it.
	root := Root{ID: draft.ID, Snapshot: draft.Snapshot}
	m, err := r.readManifest(ctx, root)
	if err == nil && !m.Aborted {
		return nil
	} else if s3.IsMissing(err) {
		err = r.decide(ctx, root, &format.Manifest{ID: draft.ID, Aborted: true})
	}
	if errors.Is(err, ErrAborted) {
		return nil
	} else if err != nil && !errors.Is(err, errors.ErrUnsupported) { // such a store refuses the commit too
		return err
	}
	return r.Objects.Delete(ctx, r.rootKey(draft))
}

// Remove deletes a manifest, and the draft that a killed process may have left beside it. The
// objects stay until the next sweep.
func (r Repo) Remove(ctx context.Context, root Root) error {
	if err := r.Objects.Delete(ctx, r.rootKey(Root{root.ID, root.Snapshot, true})); err != nil {
		return err
	}
	return r.Objects.Delete(ctx, r.rootKey(root))
}
