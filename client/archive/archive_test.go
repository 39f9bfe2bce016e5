package archive_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"hash/crc32"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/checkpoint"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/skiptest"
)

var rewrite = flag.Bool("rewrite", false, "write the sample of the current format version if it does not exist")

const (
	block = format.BlockBytes
	chunk = format.ChunkBytes
)

// twoVersions makes v@1 and v@2, which have data on both sides of a chunk's, a leaf's and a page's
// end. The second changes a block, zeroes one and adds one.
func (w *world) twoVersions() (v1, v2 client.SnapshotInfo) {
	const size = 1<<40 + block
	v1 = w.tag("v@1", size, writes{0: random(1, 3*block), chunk - block: random(2, 2*block), format.LeafBytes: random(3, 100), size - block: random(4, block)})
	return v1, w.tag("v@2", size, writes{block: random(5, block), 2 * block: make([]byte, block), 5 * chunk: random(6, block)})
}

func TestRestoreIntoAnotherCellGivesTheSameDigests(t *testing.T) {
	inWorld(t, func(w *world) {
		v1, v2 := w.twoVersions()
		w.create("v@1", "v@2")
		w.newCell(inprocess.Options{})
		for _, name := range []string{"v@2", "v@1"} { // the first creates the volume, the second joins it
			w.must(second(w.store.Restore(w.Context(), w.cell, name, archive.RestoreOptions{})))
		}
		if a, b := w.ready("v@1"), w.ready("v@2"); a.Digest != v1.Digest || b.Digest != v2.Digest || a.Size != v1.Size {
			w.Errorf("got %+v and %+v, want the digests %s and %s", a, b, v1.Digest, v2.Digest)
		}
		if head := w.tag("v@head", 4096, nil); head.Digest != v2.Digest || !slices.Equal(w.volumes(), []string{"v"}) {
			w.Errorf("the volume has the digest %s, want %s; volumes: %v", head.Digest, v2.Digest, w.volumes())
		}
		if again, err := w.store.Restore(w.Context(), w.cell, "v@1", archive.RestoreOptions{}); err != nil || !again.Existed {
			w.Errorf("a second restore: %+v, %v", again, err)
		}
		w.wantError(second(w.store.Restore(w.Context(), w.cell, "v@1", archive.RestoreOptions{As: "v@2"})), errs.AlreadyExists, "--as")
		_, _, err := w.cell.RollbackVolume(w.Context(), "v@1", false)
		w.must(err)
		w.wantData(w.tag("v@rolled-back", 4096, nil).Name, v1.Digest)
	})
}

func TestANameKeepsItsData(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", chunk, writes{0: random(1, block)})
		w.must(second(w.cell.CreateSnapshots(w.Context(), "v@plain")))
		w.create("v@1", "v@plain")
		for _, name := range []string{"v@1", "v@plain"} {
			if r, err := w.store.Create(w.Context(), w.cell, name, archive.CreateOptions{}); err != nil || !r.Existed {
				w.Errorf("%s again: %+v, %v", name, r, err)
			}
			w.must(w.cell.RemoveSnapshot(w.Context(), name))
		}
		w.tag("v@1", chunk, writes{0: random(2, block)})
		w.must(second(w.cell.CreateSnapshots(w.Context(), "v@plain")))
		for _, name := range []string{"v@1", "v@plain"} {
			w.wantError(second(w.store.Create(w.Context(), w.cell, name, archive.CreateOptions{})), errs.AlreadyExists, "other data")
		}
	})
}

func TestOnePercentOfScatteredBlocksMovesUnderTwo(t *testing.T) {
	skiptest.Long(t, "moves much data")
	inWorld(t, func(w *world) {
		const size = 2 * chunk
		w.tag("v@1", size, writes{0: random(1, size)})
		w.create("v@1")
		w.must(w.cell.RemoveSnapshot(w.Context(), "v@1"))
		changes := writes{}
		for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(size / block)[:size/block/100] {
			changes[int64(i)*block] = random(2, block)
		}
		w.tag("v@2", size, changes)
		w.tag("v@same", size, nil)
		for _, c := range []struct {
			name  string
			limit int64
		}{{"v@2", size / 50}, {"v@same", block}} {
			p := &process{bucket: w.bucket}
			w.must(second(p.store().Create(w.Context(), w.cell, c.name, archive.CreateOptions{})))
			if p.moved > c.limit {
				w.Errorf("%s moved %d bytes in both directions, want at most %d", c.name, p.moved, c.limit)
			}
		}
		w.intact()
	})
}

// Blocks that end in their own CRC32C all have one checksum.
func TestChangeThatKeepsTheCRCIsArchived(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: selfChecked(1)})
		v2 := w.tag("v@2", block, writes{0: selfChecked(2)})
		w.create("v@1", "v@2")
		if r, err := w.store.Verify(w.Context(), "v@2", nil); err != nil || r.Digest != v2.Digest {
			w.Errorf("got %+v, %v", r, err)
		}
	})
}

func selfChecked(seed byte) []byte {
	p := random(seed, block-4)
	return binary.LittleEndian.AppendUint32(p, crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)))
}

func TestEveryDamagedObjectIsNoticed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", 2*chunk, writes{0: random(1, 2*block), chunk: random(2, block)})
		w.create("v@1")
		for _, key := range w.bucket.keys("/v/") {
			data := w.bucket.snapshot()[key]
			flip := func(i int) []byte { p := bytes.Clone(data); p[i] ^= 1; return p }
			for _, damaged := range [][]byte{data[:len(data)-1], data[:0], flip(40), flip(len(data) - 2), nil} {
				if damaged == nil && strings.HasSuffix(key, ".manifest") {
					continue // that is a removal
				}
				w.bucket.set(key, damaged)
				w.wantError(second(w.store.Verify(w.Context(), "v@1", nil)), errs.Corrupt, key)
				w.wantError(second(w.store.Restore(w.Context(), w.cell, "v@1", archive.RestoreOptions{As: "copy"})), errs.Corrupt, key)
				if names := w.volumes(); len(names) != 1 {
					w.Fatalf("a failed restore left %v", names)
				}
			}
			w.bucket.set(key, data)
		}
	})
}

func TestUnreadableArchiveStopsTheSweep(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoVersions()
		w.create("v@1", "v@2")
		key := w.bucket.keys("@2.manifest")[0]
		manifest := w.bucket.snapshot()[key]
		w.bucket.set(key, manifest[:50])
		w.wantError(second(w.store.Remove(w.Context(), "v@1", archive.RemoveOptions{})), errs.Corrupt, "not all its space is freed")
		w.bucket.set(key, manifest)
		if names := w.intact(); !slices.Equal(names, []string{"v@2"}) {
			w.Errorf("got %v", names)
		}
	})
}

func TestKillAtEveryRequestLosesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoVersions()
		w.create("v@1")
		one := w.bucket.snapshot()
		for n, err := 0, error(errKilled); err != nil; n++ {
			w.bucket.objects = maps.Clone(one)
			_, err = w.killedAt(n).Create(w.Context(), w.cell, "v@2", archive.CreateOptions{})
			w.must(second(w.store.Remove(w.Context(), "v@1", archive.RemoveOptions{})))
			w.intact()
			w.create("v@2")
			w.removeLast("v@2")
		}
		w.create("v@1", "v@2")
		two := w.bucket.snapshot()
		for n, err := 0, error(errKilled); err != nil; n++ {
			w.bucket.objects = maps.Clone(two)
			_, err = w.killedAt(n).Remove(w.Context(), "v@1", archive.RemoveOptions{})
			_, _ = w.store.Remove(w.Context(), "v@1", archive.RemoveOptions{}) // it may be gone
			w.removeLast("v@2")
		}
	})
}

// removeLast checks that an archive is intact and the only one, and that its removal frees everything.
func (w *world) removeLast(name string) {
	w.Helper()
	if names := w.intact(); !slices.Equal(names, []string{name}) {
		w.Fatalf("got the archives %v, want %s", names, name)
	}
	w.must(second(w.store.Remove(w.Context(), name, archive.RemoveOptions{})))
	if left := append(w.bucket.keys("/data/"), w.bucket.keys(".draft")...); len(left) > 0 {
		w.Fatalf("the last removal left %v", left)
	}
}

func TestInterruptedArchiveResumes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoVersions()
		beforeManifest := &process{bucket: w.bucket, before: func(request string) error {
			if strings.HasSuffix(request, ".manifest") {
				return errKilled
			}
			return nil
		}}
		w.wantError(second(beforeManifest.store().Create(w.Context(), w.cell, "v@1", archive.CreateOptions{})), errs.Unavailable, "killed")
		if list, err := w.store.List(w.Context(), "default/"); err != nil || len(list) != 1 || list[0].State != archive.StateUnfinished {
			w.Errorf("got %+v, %v", list, err)
		}
		w.wantError(second(w.store.Verify(w.Context(), "v@1", nil)), errs.NotFound, "unfinished")
		if r, err := w.store.Create(w.Context(), w.cell, "v@1", archive.CreateOptions{}); err != nil || r.Transferred != 0 {
			w.Errorf("got %+v, %v; want nothing uploaded again", r, err)
		}
		w.removeLast("v@1")
	})
}

// race runs processes at once. The seed delays their requests, most a little and some very long.
func (w *world) race(seed uint64, processes ...func(*archive.Store)) {
	var mu sync.Mutex
	var running sync.WaitGroup
	rnd := rand.New(rand.NewPCG(seed, 0))
	for _, run := range processes {
		p := &process{bucket: w.bucket, before: func(string) error {
			mu.Lock()
			delay := time.Duration(rnd.IntN(100)) * time.Microsecond
			if rnd.IntN(15) == 0 {
				delay *= 200
			}
			mu.Unlock()
			time.Sleep(delay) // fake time
			return nil
		}}
		running.Go(func() { run(p.store()) })
	}
	running.Wait()
}

func TestConcurrentArchiversAndRemoversLoseNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", 4*block, writes{0: random(1, 4*block)})
		w.tag("v@2", 4*block, writes{0: random(2, block)})
		w.tag("v@3", 4*block, writes{block: random(3, block)})
		w.create("v@1")
		start := w.bucket.snapshot()
		create := func(s *archive.Store, name string) error {
			return second(s.Create(w.Context(), w.cell, name, archive.CreateOptions{}))
		}
		remove := func(s *archive.Store, name string) { _, _ = s.Remove(w.Context(), name, archive.RemoveOptions{}) } // it may not exist
		for seed := range uint64(100) {
			w.bucket.objects = maps.Clone(start)
			newest := func(s *archive.Store) {
				_ = create(s, "v@2") // it may be removed meanwhile
				if err := create(s, "v@3"); err != nil {
					w.Errorf("seed %d: %v", seed, err)
				}
			}
			w.race(seed, newest, newest, func(s *archive.Store) { remove(s, "v@1"); remove(s, "v@2") }, func(s *archive.Store) { remove(s, "v@2"); remove(s, "v@2"); remove(s, "v@1") })
			w.intact()
			remove(w.store, "v@2")
			w.removeLast("v@3")
		}
	})
}

func TestInterruptedRestoreResumes(t *testing.T) {
	inWorld(t, func(w *world) {
		_, v2 := w.twoVersions()
		w.create("v@1", "v@2")
		w.newCell(inprocess.Options{})
		for n, err := 0, error(errKilled); err != nil; n++ {
			if slices.Contains(w.volumes(), "v") {
				w.Fatalf("the volume exists after a kill at request %d", n-1)
			}
			_, err = w.killedAt(n).Restore(w.Context(), w.cell, "v@2", archive.RestoreOptions{})
		}
		w.wantData("v@2", v2.Digest)
	})
}

func TestCellThatFillsDuringARestore(t *testing.T) {
	skiptest.Long(t, "moves much data")
	inWorld(t, func(w *world) {
		w.tag("v@1", 64*chunk, writes{0: random(1, chunk)})
		w.create("v@1")
		w.repeatFirstChunk(64)
		w.newCell(inprocess.Options{DiskBytes: 160 << 20, ShardLength: 4 << 20})
		ctx, cancel := context.WithTimeout(w.Context(), time.Hour)
		defer cancel()
		w.wantError(second(w.store.Restore(ctx, w.cell, "v@1", archive.RestoreOptions{})), errs.NoSpace, "restore v@1")
		if names := w.volumes(); len(names) > 0 {
			w.Errorf("the restore left %v", names)
		}
	})
}

// repeatFirstChunk makes the archive of v@1 large without storing more.
func (w *world) repeatFirstChunk(n int64) {
	name, record, err := archive.LookUp(w.store, w.Context(), "v@1")
	w.must(err)
	r, image := archive.RepoOf(w.store, name), &record.Manifest.Images[0]
	old, err := r.Page(w.Context(), *image, 0)
	w.must(err)
	page := &format.Page{}
	for offset := int64(0); offset < n*chunk; offset += chunk {
		if offset%format.LeafBytes == 0 {
			page.Leaves = append(page.Leaves, format.Leaf{Offset: offset})
		}
		leaf := &page.Leaves[len(page.Leaves)-1]
		leaf.Chunks = append(leaf.Chunks, format.Chunk{Offset: offset, Layers: old.Leaf(0).Layers(0)})
	}
	draft, err := r.Begin(w.Context(), "1", repo.Plan{Base: &record})
	w.must(err)
	image.Pages[0].Ref, err = draft.PutPage(w.Context(), page, nil)
	w.must(err)
	w.must(second(draft.Commit(w.Context(), record.Manifest)))
}

func TestCheckpointComesBackWhole(t *testing.T) {
	inWorld(t, func(w *world) {
		ranks := [][]byte{random(1, 5000), nil, random(2, block)}
		save, err := checkpoint.Begin(w.Context(), w.cell, "run", 7)
		w.must(err)
		for _, rank := range []int{0, 2} {
			name, err := checkpoint.CreateRankVolume(w.Context(), w.cell, save.ID(), rank, int64(len(ranks[rank])))
			w.must(err)
			w.tag(name+"@written", block, writes{0: ranks[rank]})
		}
		w.must(second(save.Commit(w.Context(), []int64{5000, 0, block}, []byte("layout"))))
		w.must(second(w.store.CreateCheckpoint(w.Context(), w.cell, "run", checkpoint.Latest, archive.CreateOptions{})))
		w.intact()
		w.newCell(inprocess.Options{})
		w.must(second(w.store.Restore(w.Context(), w.cell, "run@step-7", archive.RestoreOptions{})))
		if r, err := w.store.Restore(w.Context(), w.cell, "run@step-7", archive.RestoreOptions{}); err != nil || !r.Existed {
			w.Errorf("a second restore: %+v, %v", r, err)
		}
		c, err := checkpoint.Open(w.Context(), w.cell, "run", 7)
		w.must(err)
		metadata := make([]byte, c.MetadataBytes)
		if w.must(c.ReadMetadata(w.Context(), metadata)); string(metadata) != "layout" || len(c.Ranks) != 3 {
			w.Fatalf("got the metadata %q and %+v", metadata, c.Ranks)
		}
		for _, rank := range []int{0, 2} {
			vol, err := w.cell.OpenSnapshot(w.Context(), c.Ranks[rank].Snapshot)
			w.must(err)
			got := make([]byte, c.Ranks[rank].Bytes)
			if w.must(second(vol.ReadAt(got, 0))); !bytes.Equal(got, ranks[rank]) {
				w.Errorf("rank %d differs", rank)
			}
		}
	})
}

// loadSample puts a stored sample into the bucket. With -rewrite, it first makes a missing one of some snapshots.
func (w *world) loadSample(dir string, snapshots ...string) {
	if _, err := os.Stat(dir); *rewrite && err != nil {
		w.create(snapshots...)
		for key, data := range w.bucket.snapshot() {
			path := filepath.Join(dir, strings.TrimPrefix(key, "p/"))
			w.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644)))
		}
	}
	w.must(fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			w.bucket.objects["p/"+path], err = os.ReadFile(filepath.Join(dir, path))
		}
		return err
	}))
}

func TestStoredSampleStillRestores(t *testing.T) {
	inWorld(t, func(w *world) {
		_, v2 := w.twoVersions()
		w.loadSample("testdata/v1", "v@1", "v@2")
		w.must(second(w.store.Restore(w.Context(), w.cell, "v@2", archive.RestoreOptions{As: "sample"})))
		w.wantData("sample@2", v2.Digest)

		r, err := w.store.NewReader(w.Context(), "v@2")
		w.must(err)
		got, want := make([]byte, chunk+2*block), make([]byte, chunk+2*block)
		vol, err := w.cell.OpenSnapshot(w.Context(), "v@2")
		w.must(errors.Join(err, r.ReadBatch(w.Context(), []client.Range{{Offset: 7, Buf: got}})))
		if w.must(second(vol.ReadAt(want, 7))); !bytes.Equal(got, want) {
			w.Error("a Reader returns other data")
		}
	})
}

func TestShrunkVolumeKeepsNothingBeyondItsEnd(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", 8*block, writes{0: random(1, 8*block)})
		w.must(second(w.cell.ResizeVolume(w.Context(), "v", 6*block, true)))
		w.tag("v@2", block, nil)
		w.must(second(w.cell.ResizeVolume(w.Context(), "v", 8*block, false)))
		v3 := w.tag("v@3", block, nil)
		w.create("v@1", "v@2", "v@3")
		w.intact()
		w.must(second(w.store.Restore(w.Context(), w.cell, "v@3", archive.RestoreOptions{As: "copy"})))
		w.wantData("copy@3", v3.Digest)
	})
}
