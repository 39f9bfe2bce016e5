package archive_test

import (
	"bytes"
	"strings"
	"testing"

	"strake/client/archive"
	"strake/client/s3"
	"strake/internal/errs"
)

func flipLastByte(p []byte) []byte { return append(bytes.Clone(p[:len(p)-1]), ^p[len(p)-1]) }

// refusing returns a store that fails the requests which match.
func (w *world) refusing(verb, keyPart string, err error) *archive.Store {
	return (&process{bucket: w.bucket, before: func(request string) error {
		if strings.HasPrefix(request, verb) && strings.Contains(request, keyPart) {
			return err
		}
		return nil
	}}).store()
}

func TestKnownDamageIsListedAndNotInherited(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoVersions()
		w.create("v@1")
		wantProblem := func(want bool) {
			w.Helper()
			if list, err := w.store.List(w.Context(), "v@1"); err != nil || (list[0].Problem != "") != want {
				w.Errorf("got %+v, %v; want a problem: %v", list, err, want)
			}
		}
		for _, damaged := range []bool{true, false, true} { // the second flip stands for a recovery from a replica
			w.damageLayers(flipLastByte)
			_, _ = w.store.Verify(w.Context(), "v@1", nil)
			wantProblem(damaged)
		}
		w.create("v@2")
		w.must(second(w.store.Verify(w.Context(), "v@2", nil)))
		w.wantError(second(w.refusing("PUT", "", errs.PermissionDenied).Verify(w.Context(), "v@1", nil)), errs.Corrupt, "next archive with --full")
		w.create("v@1")
		wantProblem(false)
		if w.intact(); len(w.bucket.keys("/damaged/")) > 0 {
			w.Errorf("the repair left %v", w.bucket.keys("/damaged/"))
		}
	})
}

func TestNewArchiveNeedsNoColdObject(t *testing.T) {
	for _, cold := range []string{"/data/0000000001-", "/0000000001-"} { // without and with the manifest
		inWorld(t, func(w *world) {
			w.twoVersions()
			w.create("v@1")
			store := w.refusing("GET", cold, errs.As(s3.ErrCold, errs.Conflict, ""))
			w.must(second(store.Create(w.Context(), w.cell, "v@2", archive.CreateOptions{})))
			w.must(second(store.Verify(w.Context(), "v@2", nil)))
			w.wantError(second(store.Verify(w.Context(), "v@1", nil)), errs.Conflict, "storage class")
			w.must(second(store.Remove(w.Context(), "v@1", archive.RemoveOptions{})))
		})
	}
}

func TestKeysThatMayNotDeleteCreateRepairAndEvict(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		store := w.refusing("DELETE", "", errs.PermissionDenied)
		w.must(second(store.Create(w.Context(), w.cell, "v@1", archive.CreateOptions{})))
		w.damageLayers(flipLastByte)
		w.must(second(store.Create(w.Context(), w.cell, "v@1", archive.CreateOptions{Full: true})))
		w.must(second(store.Evict(w.Context(), w.cell, "v@1", archive.CreateOptions{})))
		w.must(store.Stage(w.Context(), w.cell, "v@1", nil))
		w.must(second(w.store.Remove(w.Context(), "v@1", archive.InCell(w.cell))))
		if left := w.bucket.keys("/data/"); len(left) > 0 {
			w.Errorf("the removal left %v", left)
		}
	})
}

func TestRestoreDoesNotTrustAnUnreadableTag(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		w.create("v@1")
		for _, server := range w.servers.Chunkds {
			server.Kill()
		}
		w.wantError(second(w.store.Restore(w.Context(), w.servers.Dial(), "v@1", archive.RestoreOptions{})), errs.Unavailable, "cannot read it")
		w.servers.Eventually("stage fails too", func() error {
			if s, _ := archive.Stage(w.Context(), w.cell, "v@1", archive.StageOptions{Wait: true}); s.Ready {
				return errs.Busy
			}
			return nil
		})
	})
}
