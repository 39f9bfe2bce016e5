package archive_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"

	"strake/client/archive"
	"strake/client/s3"
	"strake/internal/errs"
)

// unconditional is a store that refuses If-None-Match, or ignores it if refusal is nil.
type unconditional struct {
	*process
	refusal error
}

func (u unconditional) PutNew(ctx context.Context, key string, data []byte) error {
	if u.refusal != nil {
		return u.refusal
	}
	return u.Put(ctx, key, data)
}

func TestStoreWithoutConditionalWritesFailsEarlyAndKeepsNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		store := archive.NewStore(unconditional{&process{bucket: w.bucket}, errors.ErrUnsupported}, "p/")
		if _, err := store.Create(w.Context(), w.cell, "v@1", archive.CreateOptions{}); err == nil || len(w.bucket.keys("")) > 0 {
			w.Errorf("got %v, and the objects %v", err, w.bucket.keys(""))
		}
		_, _ = w.refusing("PUT", ".manifest", errKilled).Create(w.Context(), w.cell, "v@1", archive.CreateOptions{}) // as an older release left it
		if _, err := store.Remove(w.Context(), "v@1", archive.RemoveOptions{}); err != nil || len(w.bucket.keys("")) > 0 {
			w.Errorf("got %v, and the objects %v", err, w.bucket.keys(""))
		}
	})
}

func TestLeftoverDraftNeverOverwritesItsManifest(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		store := archive.NewStore(unconditional{process: &process{bucket: w.bucket, before: func(request string) error {
			if strings.HasPrefix(request, "DELETE") {
				return errs.PermissionDenied
			}
			return nil
		}}}, "p/")
		w.must(second(store.Create(w.Context(), w.cell, "v@1", archive.CreateOptions{})))
		w.removeLast("v@1")
	})
}

// coldListing is a store whose listings show every object as cold.
type coldListing struct{ *process }

func (c coldListing) List(ctx context.Context, prefix string, recursive bool) iter.Seq2[s3.Object, error] {
	return func(yield func(s3.Object, error) bool) {
		c.process.List(ctx, prefix, recursive)(func(o s3.Object, err error) bool { o.Cold = true; return yield(o, err) })
	}
}

// Lifecycle rules usually leave small objects alone, so the pages stay readable.
func TestUnchangedDataInColdLayersIsUploadedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		w.tag("v@2", block, nil)
		w.create("v@1")
		r, err := archive.NewStore(coldListing{&process{bucket: w.bucket}}, "p/").Create(w.Context(), w.cell, "v@2", archive.CreateOptions{})
		if err != nil || r.Transferred < block {
			w.Errorf("got %+v, %v", r, err)
		}
	})
}
