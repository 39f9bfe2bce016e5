package archive_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/client/archive"
	"strake/client/dataset"
	"strake/e2e/inprocess"
	"strake/internal/errs"
)

func (w *world) evict(name string) error {
	return second(w.store.Evict(w.Context(), w.cell, name, archive.CreateOptions{}))
}

func (w *world) isEvicted(name string) bool {
	tag, err := w.cell.Snapshot(w.Context(), name)
	w.must(err)
	return tag.Evicted != nil
}

// importDataset imports one file.
func (w *world) importDataset(name string, data []byte) client.SnapshotInfo {
	dir := w.TempDir()
	w.must(os.WriteFile(filepath.Join(dir, "file"), data, 0o644))
	w.must(second(dataset.Import(w.Context(), w.cell, name, dataset.ImportOptions{}, dataset.Path(dir))))
	return w.ready(name)
}

func TestEvictedDatasetFreesItsFlashAndComesBack(t *testing.T) {
	inWorld(t, func(w *world) {
		tag := w.importDataset("lab/d@v1", random(1, 3<<20))
		for range 2 { // the second time, the tag is on the branch that staging made
			e, err := w.store.Evict(w.Context(), w.cell, "lab/d@v1", archive.CreateOptions{})
			if err != nil || e.HeadBytes != 0 {
				w.Fatalf("got %+v, %v", e, err)
			}
			w.servers.Eventually("the flash is free", func() error {
				v, err := w.cell.Volume(w.Context(), "lab/d")
				if err == nil && v.StoredBytes > 256<<10 {
					err = fmt.Errorf("%d bytes are stored", v.StoredBytes)
				}
				return err
			})
			w.wantError(second(w.cell.OpenSnapshot(w.Context(), "lab/d@v1")), errs.Conflict, "strake stage lab/d@v1")
			w.wantError(second(w.cell.CloneVolume(w.Context(), "lab/d@v1", "lab/clone")), errs.Conflict, "strake stage")
			w.wantError(second(w.store.Remove(w.Context(), "lab/d@v1", archive.InCell(w.cell))), errs.Busy, "only copy of the evicted tag lab/d@v1")
			w.wantError(second(w.store.Remove(w.Context(), "lab/d@v1", archive.RemoveOptions{})), errs.Busy, "only copy")
			if _, err := archive.Stage(w.Context(), w.cell, "lab/d@v1", archive.StageOptions{}); !errors.Is(err, archive.ErrNoPolicy) {
				w.Fatalf("got %v, want ErrNoPolicy", err)
			}
			w.must(w.store.Stage(w.Context(), w.cell, "lab/d@v1", nil))
			if back := w.ready("lab/d@v1"); back.ID != tag.ID || back.CreatedAt != tag.CreatedAt || !slices.Equal(w.volumes(), []string{"lab/d"}) {
				w.Fatalf("got %+v and the volumes %v, want %+v", back, w.volumes(), tag)
			}
			w.wantData("lab/d@v1", tag.Digest)
		}
		w.must(second(w.store.Remove(w.Context(), "lab/d@v1", archive.InCell(w.cell))))
		w.importDataset("lab/d@v2", random(2, 100))
		w.must(w.cell.RemoveVolume(w.Context(), "lab/d", true))
		w.servers.Eventually("all segments are deleted", func() error {
			s, err := w.cell.Status(w.Context())
			if err == nil && s.Segments > 0 {
				err = fmt.Errorf("%d are left", s.Segments)
			}
			return err
		})
	})
}

func TestEvictionRefusesTagsInUse(t *testing.T) {
	inWorld(t, func(w *world) {
		tag := w.tag("v@1", chunk, writes{0: random(1, 2*block)})
		refused := func(why string) {
			w.Helper()
			w.wantError(w.evict("v@1"), errs.Busy, why)
			w.wantError(w.cell.EvictTag(w.Context(), tag, client.Eviction{URL: "s3://bucket/", Digest: tag.Digest}), errs.Busy, why)
		}
		w.must(second(w.cell.HoldTag(w.Context(), "v@1", "job")))
		refused("held by job")
		w.must(second(w.cell.ReleaseTag(w.Context(), "v@1", "job")))
		vol, err := w.cell.OpenSnapshot(w.Context(), "v@1")
		w.must(err)
		refused("open")
		w.must(vol.Close())
		w.must(second(w.cell.CloneVolume(w.Context(), "v@1", "clone")))
		refused("clone")
		w.must(w.cell.RemoveVolume(w.Context(), "clone", false))
		w.wantError(w.evict("v@1"), errs.Busy, "volume rm clone --now")
		w.must(second(w.cell.UndeleteVolume(w.Context(), "clone", 0)))
		w.must(w.cell.RemoveVolume(w.Context(), "clone", true))
		other := tag
		other.Name = "intruder/v@1"
		w.wantError(w.cell.EvictTag(w.Context(), other, client.Eviction{URL: "s3://bucket/", Digest: tag.Digest}), errs.NotFound, "no snapshot")
		if e, err := w.store.Evict(w.Context(), w.cell, "v@1", archive.CreateOptions{}); err != nil || e.HeadEmptied || e.HeadBytes != 2*block {
			w.Errorf("got %+v, %v; want a head that keeps its two blocks", e, err)
		}
	})
}

func TestDamagedArchiveFreesNoFlash(t *testing.T) {
	inWorld(t, func(w *world) {
		tag := w.importDataset("d@v1", random(1, 10*block))
		w.create("d@v1")
		for key, data := range w.bucket.snapshot() {
			if strings.HasPrefix(string(data), "STRKLAYR") {
				data[len(data)-1] ^= 1
				w.bucket.set(key, data)
			}
		}
		w.wantError(w.evict("d@v1"), errs.Corrupt, "SHA-256")
		w.wantData("d@v1", tag.Digest)
		w.wantData(w.tag("d@head", block, nil).Name, tag.Digest)
		w.must(second(w.store.Remove(w.Context(), "d@v1", archive.InCell(w.cell))))
		w.must(w.evict("d@v1"))
	})
}

func TestEvictionThatIsKilledOrRacesARemovalKeepsOneCopy(t *testing.T) {
	inWorld(t, func(w *world) {
		tag := w.tag("v@1", block, writes{0: random(1, block)})
		reset := func() (wasEvicted bool) {
			w.Helper()
			wasEvicted = w.isEvicted("v@1")
			w.must(w.store.Stage(w.Context(), w.cell, "v@1", nil))
			w.wantData("v@1", tag.Digest)
			_, _ = w.store.Remove(w.Context(), "v@1", archive.InCell(w.cell)) // there may be none
			if left := w.bucket.keys("/data/"); len(left) > 0 {
				w.Fatalf("the removal left %v", left)
			}
			w.bucket.objects = map[string][]byte{}
			return wasEvicted
		}
		for n := 0; !reset(); n++ {
			_, _ = w.killedAt(n).Evict(w.Context(), w.cell, "v@1", archive.CreateOptions{})
		}
		outcomes := map[bool]int{}
		for seed := range uint64(30) {
			w.create("v@1")
			w.race(seed, func(s *archive.Store) { _, _ = s.Evict(w.Context(), w.cell, "v@1", archive.CreateOptions{}) },
				func(s *archive.Store) { _, _ = s.Remove(w.Context(), "v@1", archive.InCell(w.cell)) })
			outcomes[reset()]++
		}
		if len(outcomes) != 2 {
			w.Errorf("the race always ends the same way: %v", outcomes)
		}
	})
}

func TestRemovalBetweenVerificationAndEvictionKeepsTheTag(t *testing.T) {
	inWorld(t, func(w *world) {
		tag := w.tag("v@1", block, writes{0: random(1, block)})
		_, err := archive.EvictConfirmed(w.store, w.Context(), w.cell, "v@1", archive.CreateOptions{}, nil, func() error {
			return second(w.store.Remove(w.Context(), "v@1", archive.InCell(w.cell)))
		})
		w.wantError(err, errs.Conflict, "removed its archive")
		w.wantData("v@1", tag.Digest)
	})
}

func TestHoldLastsAsLongAsTheTagCanComeBack(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		w.tag("v@2", block, nil)
		w.must(errors.Join(w.evict("v@1"), w.evict("v@2"), w.cell.RemoveSnapshot(w.Context(), "v@2")))
		w.must(second(w.store.Remove(w.Context(), "v@2", archive.InCell(w.cell))))
		w.must(w.cell.RemoveVolume(w.Context(), "v", false)) // it can be undeleted
		w.wantError(second(w.store.Remove(w.Context(), "v@1", archive.InCell(w.cell))), errs.Busy, "only copy")
		w.newCell(inprocess.Options{})
		w.wantError(second(w.store.Remove(w.Context(), "v@1", archive.InCell(w.cell))), errs.Busy, "--force")
		w.must(second(w.store.Remove(w.Context(), "v@1", archive.RemoveOptions{Force: true})))
	})
}

func TestManyStagersCopyOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		const size = 1 << 20
		tag := w.tag("v@1", size, writes{0: random(1, size)})
		w.must(w.evict("v@1"))
		var stagers []func(*archive.Store)
		var seen []*process
		for range 5 {
			cell, p := w.servers.Dial(), &process{bucket: w.bucket}
			seen, stagers = append(seen, p), append(stagers, func(*archive.Store) {
				if err := p.store().Stage(w.Context(), cell, "v@1", nil); err != nil {
					w.Error(err)
				}
			})
		}
		w.race(0, stagers...)
		var moved int64
		for _, p := range seen {
			moved += p.moved
		}
		if w.wantData("v@1", tag.Digest); moved > size*11/10 || len(w.volumes()) != 1 {
			w.Errorf("%d bytes were downloaded for %d; volumes: %v", moved, size, w.volumes())
		}
	})
}

func TestCellRefusesOtherDataUnderAnEvictedTag(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		w.must(w.evict("v@1"))
		wrong := w.tag("restoring.v@complete", block, writes{0: random(2, block)})
		w.wantError(w.cell.AdoptSnapshot(w.Context(), wrong.ID, "v@1", true), errs.Corrupt, "digest")
	})
}
