package archive_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"strake/client"
	"strake/client/archive"
	"strake/e2e/inprocess"
	"strake/internal/errs"
)

// content returns all bytes of a volume or a snapshot.
func (w *world) content(name string) []byte {
	w.Helper()
	vol, err := w.cell.Open(w.Context(), name, client.OpenOptions{})
	w.must(err)
	defer vol.Close()
	p := make([]byte, vol.Size())
	w.must(second(vol.ReadAt(p, 0)))
	return p
}

func (w *world) wantContent(name string, want []byte) {
	w.Helper()
	if got := w.content(name); !bytes.Equal(got, want) {
		w.Fatalf("%s has %d bytes that differ from the %d wanted", name, len(got), len(want))
	}
}

// change writes to a volume, which it creates or resizes first. Data that is nil discards a block.
func (w *world) change(name string, size int64, data writes) {
	w.Helper()
	_, err := w.cell.CreateVolume(w.Context(), name, client.VolumeOptions{Size: size})
	if errors.Is(err, errs.AlreadyExists) {
		_, err = w.cell.ResizeVolume(w.Context(), name, size, true)
	}
	w.must(err)
	vol, err := w.cell.Open(w.Context(), name, client.OpenOptions{Write: true})
	w.must(err)
	for offset, p := range data {
		if p == nil {
			w.must(vol.Discard(w.Context(), offset, block))
		} else {
			w.must(second(vol.WriteAt(p, offset)))
		}
	}
	w.must(vol.Close())
}

// archived takes a snapshot and archives it.
func (w *world) archived(name string) {
	w.Helper()
	w.must(second(w.cell.CreateSnapshots(w.Context(), name)))
	w.create(name)
}

func TestARestoreCopiesOnlyWhatDiffersFromAnEarlierOne(t *testing.T) {
	inWorld(t, func(w *world) {
		want := map[string][]byte{}
		for i, version := range []struct {
			size int64
			data writes
		}{
			{18 * mib, writes{0: random(1, 17*mib)}},
			{18 * mib, writes{block: random(2, block), 9 * mib: nil, 17 * mib: random(3, 2*block)}},
			{10 * mib, writes{0: random(4, block)}},
			{20 * mib, writes{19 * mib: random(5, block)}},
		} {
			name := fmt.Sprint("v@", i)
			w.change("v", version.size, version.data)
			w.archived(name)
			want[name] = w.content(name)
		}
		w.newCell(inprocess.Options{})
		w.must(second(w.store.Restore(w.Context(), w.cell, "v@0", archive.RestoreOptions{})))
		w.change("v", 18*mib, writes{0: random(9, block)})
		want["v"] = w.content("v")
		for i, blocks := range []int64{3, 1, 1} {
			p := &process{bucket: w.bucket}
			result, err := p.store().Restore(w.Context(), w.cell, fmt.Sprint("v@", i+1), archive.RestoreOptions{})
			if w.must(err); result.Transferred != blocks*block || p.moved > mib {
				t.Errorf("%s has written %d bytes and downloaded %d, want %d blocks", result.Name, result.Transferred, p.moved, blocks)
			}
		}
		w.must(w.cell.RemoveSnapshot(w.Context(), "v@1"))
		delete(want, "v@1")
		for name, data := range want {
			w.wantContent(name, data)
		}
		result, err := w.store.Restore(w.Context(), w.cell, "v@1", archive.RestoreOptions{Full: true})
		if w.must(err); result.Transferred != result.Content || len(w.volumes()) != 1 {
			t.Errorf("a full restore has copied %d of %d bytes, and the cell has %v", result.Transferred, result.Content, w.volumes())
		}
	})
}

func TestAnIncrementalRestoreContinuesAfterAKillAndWithoutItsBase(t *testing.T) {
	inWorld(t, func(w *world) {
		w.change("v", 17*mib, writes{0: random(1, 2*mib), 8 * mib: random(2, mib)})
		w.archived("v@1")
		w.change("v", 17*mib, writes{0: random(3, block), 8 * mib: nil, 16 * mib: random(4, block)})
		w.archived("v@2")
		want := w.content("v@2")
		w.newCell(inprocess.Options{})
		w.must(second(w.store.Restore(w.Context(), w.cell, "v@1", archive.RestoreOptions{})))
		var removedBase bool
		for n, err := 0, error(errKilled); err != nil; n++ {
			if _, err = w.killedAt(n).Restore(w.Context(), w.cell, "v@2", archive.RestoreOptions{}); err != nil && !errors.Is(err, errKilled) {
				t.Fatal(err)
			}
			if volumes := w.volumes(); len(volumes) > 1 && !removedBase {
				if scratch, _ := w.cell.Volume(w.Context(), volumes[0]); scratch.Origin == "" { // It has not seen the base.
					w.must(w.cell.RemoveVolume(w.Context(), volumes[0], true))
					continue
				}
				w.must(second(w.store.Remove(w.Context(), "v@1", archive.RemoveOptions{})))
				removedBase = true
			}
		}
		if w.wantContent("v@2", want); !removedBase || len(w.volumes()) != 1 {
			t.Errorf("the base was removed: %v; the cell has %v", removedBase, w.volumes())
		}
	})
}

func TestRestoredTagsShareTheirBlocksAndCanBeEvicted(t *testing.T) {
	inWorld(t, func(w *world) {
		digests := map[string]string{}
		for i := range 20 {
			name, data := fmt.Sprint("d@v", i), writes{int64(i) * block: random(byte(i), block)}
			if i == 0 {
				data[mib] = random(99, mib)
			}
			digests[name] = w.tag(name, 2*mib, data).Digest
			w.create(name)
		}
		w.newCell(inprocess.Options{})
		var copied int64
		w.must(w.store.RestoreAll(w.Context(), w.cell, "", archive.RestoreOptions{}, func(r archive.Result, _ error) { copied += r.Transferred }))
		if copied > 2*mib {
			t.Errorf("20 versions of 1 MiB took %d bytes", copied)
		}
		for name := range digests {
			w.ready(name)
		}
		for _, name := range []string{"d@v19", "d@v0", "d@v5"} {
			w.must(w.evict(name))
			w.must(w.store.Stage(w.Context(), w.cell, name, nil))
		}
		for name, digest := range digests {
			w.wantData(name, digest)
		}
	})
}
