package archive_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/e2e/inprocess"
	"strake/internal/errs"
)

func TestSalvageZeroesExactlyWhatIsLost(t *testing.T) {
	flip := func(i int) func([]byte) []byte {
		return func(p []byte) []byte { p = bytes.Clone(p); p[(i+len(p))%len(p)] ^= 1; return p }
	}
	inWorld(t, func(w *world) {
		w.tag("v@1", 4*block, writes{0: random(1, 4*block)})
		w.tag("v@2", block, writes{block: random(2, block)})
		w.create("v@1", "v@2")
		objects := w.bucket.snapshot()
		layerOf := func(id string) string {
			keys := w.bucket.keys("/data/" + id)
			return keys[slices.IndexFunc(keys, func(key string) bool { return objects[key][0] == 'S' })]
		}
		base := layerOf("0000000001")
		for name, c := range map[string]struct {
			damage func([]byte) []byte
			lost   []client.Span
		}{
			"block":       {flip(-1), []client.Span{{Offset: 3 * block, Bytes: block}}},
			"overwritten": {flip(-3 * block), nil},
			"header":      {flip(20), nil},
			"truncated":   {func(p []byte) []byte { return p[:len(p)-block-9] }, []client.Span{{Offset: 2 * block, Bytes: 2 * block}}},
			"missing":     {func([]byte) []byte { return nil }, []client.Span{{Bytes: block}, {Offset: 2 * block, Bytes: 2 * block}}},
		} {
			w.bucket.set(base, c.damage(objects[base]))
			r, err := w.store.Salvage(w.Context(), w.cell, "v@2", archive.RestoreOptions{As: name})
			if err != nil || !slices.Equal(r.Unreadable, c.lost) || strings.HasSuffix(r.Name, ".salvaged") != (c.lost != nil) {
				w.Fatalf("%s: got %+v, %v; want to lose %v", name, r, err, c.lost)
			}
			want := random(1, 4*block)
			copy(want[block:], random(2, block))
			for _, s := range c.lost {
				clear(want[s.Offset:][:s.Bytes])
			}
			w.wantData(r.Name, w.tag("want@"+name, 4*block, writes{0: want}).Digest)
		}
		w.bucket.set(base, objects[base])
		w.bucket.set(layerOf("0000000002"), nil) // any block of the base may be out of date
		w.wantError(second(w.store.Salvage(w.Context(), w.cell, "v@2", archive.RestoreOptions{As: "none"})), errs.Corrupt, "no data is readable")
	})
}

func TestSalvageOfAnEvictedTagWithoutAPage(t *testing.T) {
	inWorld(t, func(w *world) {
		w.twoVersions()
		w.must(w.evict("v@1"))
		_, record, err := archive.LookUp(w.store, w.Context(), "v@1")
		w.must(err)
		w.bucket.set(w.bucket.keys(record.Manifest.Images[0].Pages[1].SHA256.String())[0], nil)
		r, err := w.store.Salvage(w.Context(), w.cell, "v@1", archive.RestoreOptions{})
		if err != nil || r.Name != "v@1.salvaged" || !slices.Equal(r.Unreadable, []client.Span{{Offset: 1 << 40, Bytes: block}}) || !w.isEvicted("v@1") {
			w.Errorf("got %+v, %v", r, err)
		}
	})
}

// restoreAll returns the archives in the order of their reports, with a mark for failures and warnings.
func (w *world) restoreAll(store *archive.Store, cell *client.Cell) (string, error) {
	var names []string
	err := store.RestoreAll(w.Context(), cell, "", archive.RestoreOptions{}, func(r archive.Result, err error) {
		if err != nil {
			r.Name += "!"
		} else if r.Warning != "" {
			r.Name += "?"
		}
		names = append(names, r.Name)
	})
	return strings.Join(names, " "), err
}

func TestRestoreAllKeepsTheOrderAndListsFailures(t *testing.T) {
	inWorld(t, func(w *world) {
		w.wantError(second(w.restoreAll(w.store, w.cell)), errs.NotFound, "no archives")
		var newest client.SnapshotInfo
		for i, name := range []string{"bad@1", "bad@2", "gone@1", "lab/v@1", "lab/v@2"} {
			newest = w.tag(name, block, writes{0: random(byte(i), block)})
			w.create(name)
		}
		for _, step := range []int64{9, 10} {
			w.saveCheckpoint("run", step, byte(step))
			w.must(second(w.store.CreateCheckpoint(w.Context(), w.cell, "run", step, archive.CreateOptions{})))
		}
		w.bucket.set(w.bucket.keys("/bad/data/0000000002")[0], nil)
		w.bucket.set(w.bucket.keys("/gone/archives/")[0], []byte("{"))
		w.newCell(inprocess.Options{})
		for _, c := range []struct {
			store *archive.Store
			want  string
		}{
			{w.refusing("GET", "/data/", errKilled), "bad@2! bad@1! gone@1! lab/v@2! lab/v@1! run@step-9! run@step-10!"},
			{w.refusing("GET", "/v/data/0000000002", errKilled), "bad@2! bad@1? gone@1! lab/v@2! lab/v@1! run@step-9 run@step-10"},
			{w.store, "bad@2! bad@1 gone@1! lab/v@2 run@step-9 run@step-10 lab/v@1"},
		} {
			if got, err := w.restoreAll(c.store, w.cell); got != c.want || err == nil {
				w.Errorf("got  %s (%v)\nwant %s", got, err, c.want)
			}
		}
		if got, err := w.restoreAll(w.store, w.dialAs("lab")); got != "lab/v@2 lab/v@1" || err != nil {
			w.Errorf("as lab: got %s, %v", got, err)
		}
		w.wantData(w.tag("lab/v@head", block, nil).Name, newest.Digest)
		if c, err := checkpoint.Open(w.Context(), w.cell, "run", checkpoint.Latest); err != nil || c.Step != 10 {
			w.Errorf("got %+v, %v; want step 10", c, err)
		}
	})
}

func TestRestoreAllReportsDataWithoutAManifest(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, name := range []string{"v@1", "w@1"} {
			w.tag(name, block, writes{0: random(1, block)})
			w.create(name)
		}
		w.newCell(inprocess.Options{})
		manifest := w.bucket.keys("/w/archives/")[0]
		w.bucket.set(manifest, []byte("{"))
		if _, err := w.store.Restore(w.Context(), w.cell, "w@1", archive.RestoreOptions{}); err == nil || strings.Contains(errs.HintOf(err), "--salvage") {
			w.Errorf("with a corrupt manifest: %v; try: %s", err, errs.HintOf(err))
		}
		w.bucket.set(manifest, nil)
		w.wantError(second(w.restoreAll(w.store, w.cell)), errs.Corrupt, "1 of 2")
		w.wantError(second(w.store.Remove(w.Context(), "w@1", archive.RemoveOptions{})), errs.NotFound, "")
		w.must(second(w.restoreAll(w.store, w.cell)))
	})
}

func TestRestoreAllFailsWhileAVolumeHasOtherContent(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		w.create("v@1")
		w.newCell(inprocess.Options{})
		w.tag("v@empty", block, nil)
		for range 2 {
			w.wantError(second(w.restoreAll(w.store, w.cell)), errs.Conflict, "1 of 1")
		}
		_, _, err := w.cell.RollbackVolume(w.Context(), "v@1", false)
		w.must(err)
		w.must(second(w.restoreAll(w.store, w.cell)))
	})
}

func TestSecondCellOnAPrefixIsRefused(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, writes{0: random(1, block)})
		w.create("v@1")
		w.newCell(inprocess.Options{})
		w.must(second(w.restoreAll(w.store, w.cell)))
		w.must(w.evict("v@1")) // it needs no new archive
		for _, name := range []string{"v@2", "lab/w@1"} {
			w.tag(name, block, nil)
			w.wantError(second(w.store.Create(w.Context(), w.cell, name, archive.CreateOptions{})), errs.Conflict, "another cell")
		}
		w.wantError(w.store.InspectPolicy(w.Context(), w.cell, client.Policy{Volume: "v", Every: time.Hour}).Err, errs.Conflict, "another cell")
		w.must(second(w.store.Create(w.Context(), w.cell, "lab/w@1", archive.CreateOptions{SharedPrefix: true})))
		w.create("v@2")
	})
}

func TestALongerPeriodLeavesARestoredSnapshot(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@mine", block, nil)
		restored := w.runPeriods(2)[0]
		w.must(second(w.store.Restore(w.Context(), w.cell, restored, archive.RestoreOptions{})))
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "v", Every: 2 * time.Second, Keep: 1}))
		hourly := client.Policy{Volume: "v", Every: time.Hour, Keep: 1}
		if e, err := archive.PreviewPolicy(w.Context(), w.cell, hourly); err != nil || e.Snapshots != 0 {
			w.Errorf("got %+v, %v", e, err)
		}
		if w.set(hourly); !slices.Contains(w.scheduled(), restored) {
			w.Errorf("%s is not among %v", restored, w.scheduled())
		}
	})
}
