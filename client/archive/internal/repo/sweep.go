package repo

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/fnv"
	"path"
	"slices"

	"golang.org/x/sync/errgroup"

	"strake/client/archive/internal/format"
	"strake/client/s3"
	"strake/internal/errs"
)

// marks is the set of objects that are reachable from the roots, which are the drafts and manifests.
type marks struct {
	uploads map[string]bool     // all objects of these IDs
	pages   map[format.Ref]bool // the pages that have been read
	objects map[uint64]struct{} // by fingerprint; a collision only keeps garbage
}

func fingerprint(ref format.Ref) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(ref.Upload)) // never fails
	return h.Sum64() ^ binary.LittleEndian.Uint64(ref.SHA256[:])
}

// Sweep deletes the objects that no root reaches, and returns their size.
func (r Repo) Sweep(ctx context.Context) (freed int64, _ error) {
	// List the uploads before the roots. Each listed upload's draft was then written before the roots are
	// listed (I2 in doc.go).
	var uploads []string
	for o, err := range r.Objects.List(ctx, r.Dir+dataDir, false) {
		if err != nil {
			return 0, err
		}
		if id := path.Base(o.Key); format.IsID(id) {
			uploads = append(uploads, id)
		}
	}
	damaged, err := r.Damage(ctx)
	if err != nil {
		return 0, err
	}
	m, err := r.mark(ctx)
	if err != nil {
		return 0, errs.Wrap(err, "find the objects that other archives need")
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(smallRequests)
	for ref := range damaged {
		if _, needed := m.objects[fingerprint(ref)]; !needed && !m.uploads[ref.Upload] {
			group.Go(func() error { return r.Objects.Delete(ctx, r.refKey(damagedDir, ref)) })
		}
	}
	for _, upload := range slices.DeleteFunc(uploads, func(id string) bool { return m.uploads[id] }) {
		err := r.eachObject(ctx, dataDir, upload, func(ref format.Ref, o s3.Object) {
			if _, needed := m.objects[fingerprint(ref)]; !needed {
				freed += o.Size
				group.Go(func() error { return r.Objects.Delete(ctx, r.dataKey(ref)) })
			}
		})
		if err != nil {
			return freed, cmp.Or(group.Wait(), err)
		}
	}
	return freed, group.Wait()
}

// mark reads the roots until a listing has no new one. A root that is deleted before it is read
// may have a successor, which the next listing shows.
func (r Repo) mark(ctx context.Context) (*marks, error) {
	m := &marks{uploads: map[string]bool{}, pages: map[format.Ref]bool{}, objects: map[uint64]struct{}{}}
	seen := map[Root]bool{}
	for {
		roots, err := r.Roots(ctx)
		roots = slices.DeleteFunc(roots, func(root Root) bool { return seen[root] })
		if err != nil || len(roots) == 0 {
			return m, err
		}
		for batch := range slices.Chunk(roots, smallRequests) {
			records, err := r.Load(ctx, batch)
			for i := 0; err == nil && i < len(records); i++ {
				err = r.markRecord(ctx, m, records[i])
			}
			if err != nil {
				return nil, err
			}
		}
		for _, root := range roots {
			seen[root] = true
		}
	}
}

func (r Repo) markRecord(ctx context.Context, m *marks, record Record) error {
	if record.Err != nil {
		return record.Err // an unreadable root might need any object (I6 in doc.go)
	}
	if record.Draft {
		for _, id := range append(record.Manifest.Resumes, record.ID) {
			m.uploads[id] = true
		}
	}
	for _, image := range record.Manifest.Images {
		for _, ref := range image.Pages {
			if m.pages[ref.Ref] {
				continue
			}
			page, err := r.Page(ctx, image, ref.Offset)
			if err != nil {
				return r.unlessDeleted(ctx, record.Root, err)
			}
			m.addPage(ref.Ref, page)
		}
	}
	return nil
}

// unlessDeleted returns err if the root still exists. Otherwise another sweep may have deleted its pages.
func (r Repo) unlessDeleted(ctx context.Context, root Root, err error) error {
	if exists, failure := r.exists(ctx, root); !exists && failure == nil {
		return nil
	}
	return errs.Wrap(err, "archive @%s", root.Snapshot)
}

func (m *marks) addPage(ref format.Ref, page *format.Page) {
	m.pages[ref], m.objects[fingerprint(ref)] = true, struct{}{}
	for chunk := range page.Chunks() {
		for _, l := range chunk.Layers {
			m.objects[fingerprint(l.Ref)] = struct{}{}
		}
	}
}
