package archive_test

import (
	"strings"
	"testing"

	"strake/client/archive"
	"strake/internal/errs"
)

// damageLayers replaces every layer; nil deletes it.
func (w *world) damageLayers(damage func([]byte) []byte) {
	for key, data := range w.bucket.snapshot() {
		if strings.HasPrefix(string(data), "STRKLAYR") {
			w.bucket.set(key, damage(data))
		}
	}
}

func TestMissingAndTruncatedObjectsAreUploadedAgain(t *testing.T) {
	for _, damage := range []func([]byte) []byte{func([]byte) []byte { return nil }, func(p []byte) []byte { return p[:max(len(p)-block, len(p)/2)] }} {
		inWorld(t, func(w *world) {
			w.twoVersions()
			w.create("v@1")
			w.damageLayers(damage)
			w.create("v@2")
			w.must(second(w.store.Verify(w.Context(), "v@2", nil)))
			w.create("v@1")
			w.intact()
		})
	}
}

func TestFullRepairsAnArchive(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		w.create("v@1")
		for _, damage := range []func(){
			func() { w.damageLayers(func(p []byte) []byte { p[len(p)-1] ^= 1; return p }) },
			func() { w.bucket.set(w.bucket.keys(".manifest")[0], []byte("{")) },
		} {
			damage()
			w.wantError(second(w.store.Verify(w.Context(), "v@1", nil)), errs.Corrupt, "--full")
			w.must(second(w.store.Create(w.Context(), w.cell, "v@1", archive.CreateOptions{Full: true})))
			if w.intact(); len(w.bucket.keys("/v/")) != 3 {
				w.Errorf("got %v, want a manifest, a page and a layer", w.bucket.keys("/v/"))
			}
		}
		w.must(w.evict("v@1"))
		w.damageLayers(func([]byte) []byte { return nil })
		w.wantError(w.store.Stage(w.Context(), w.cell, "v@1", nil), errs.Corrupt, "keep the archive")
	})
}
