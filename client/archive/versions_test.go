package archive_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/e2e/inprocess"
	"strake/internal/errs"
)

// evicted stands for the text of an evicted tag.
const evicted = "(evicted)"

// neighbor starts another cell with the same bucket.
func (w *world) neighbor() *world {
	n := &world{T: w.T, bucket: w.bucket, store: w.store, jobsUseBucket: true}
	n.newCell(inprocess.Options{})
	return n
}

// stop ends a cell that a test needs no more, because even an idle one costs time.
func (w *world) stop() {
	w.must(w.cell.Close())
	for _, c := range w.servers.Chunkds {
		c.Kill()
	}
	for _, m := range w.servers.Metas {
		w.must(m.Stop())
	}
}

// until is Eventually for a check that is too costly to repeat often.
func (w *world) until(check func() error) {
	w.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Second) {
		if err := check(); err == nil || time.Now().After(deadline) {
			w.must(err)
			return
		}
	}
}

// tagText gives a tag a text, after removing any tag with that name.
func (w *world) tagText(name, text string) {
	w.Helper()
	if err := w.cell.RemoveSnapshot(w.Context(), name); !errors.Is(err, errs.NotFound) {
		w.must(err)
	}
	w.tag(name, block, writes{0: fmt.Appendf(nil, "%-*s", block, text)})
}

// tagTexts returns the texts of a volume's tags, by name. It leaves out those that go while it reads.
func (w *world) tagTexts(volume string) map[string]string {
	texts := map[string]string{}
	tags, _, _ := w.cell.Snapshots(w.Context(), volume, 0, 0, true)
	for _, tag := range tags {
		_, name, _ := strings.Cut(tag.Name, "@")
		if tag.Evicted != nil {
			texts[name] = evicted
		} else if vol, err := w.cell.OpenSnapshot(w.Context(), tag.Name); err == nil {
			p := make([]byte, block)
			w.must(errors.Join(second(vol.ReadAt(p, 0)), vol.Close()))
			texts[name] = strings.TrimSpace(string(p))
		}
	}
	return texts
}

func (w *world) awaitTags(volume, want string) {
	w.Helper()
	w.until(func() error {
		if got := fmt.Sprint(w.tagTexts(volume)); got != "map["+want+"]" {
			return fmt.Errorf("%s has the tags %s, want %s", volume, got, want)
		}
		return nil
	})
}

// checkExport reads an archive in both ways that need no cell.
func (w *world) checkExport(name, want string) error {
	var out buffer
	r, err := w.store.NewReader(w.Context(), name)
	if err != nil {
		return err
	}
	p := make([]byte, block)
	err = errors.Join(r.ReadBatch(w.Context(), []client.Range{{Buf: p}}), second(w.store.Export(w.Context(), name, &out, archive.ExportOptions{})))
	if got := strings.TrimSpace(string(p)); err == nil && (got != want || !bytes.Equal(p, out.data)) {
		return fmt.Errorf("the archive %s has %q, want %q", name, got, want)
	}
	return err
}

// archiveTags runs the job of a policy for a volume's tags.
func (w *world) archiveTags(volume string) {
	w.Helper()
	w.must(second(archive.ApplyPolicy(w.Context(), w.cell, client.Policy{Volume: volume, Tags: true}, w.store)))
}

// publish is tagText and archiveTags.
func (w *world) publish(name, text string) {
	w.Helper()
	w.tagText(name, text)
	volume, _, _ := strings.Cut(name, "@")
	w.archiveTags(volume)
}

// asEarlierRelease makes the store look as release 0.4.0 would have written it.
func (w *world) asEarlierRelease() {
	for _, key := range w.bucket.keys(".manifest") {
		w.bucket.set(key, archive.WithoutSourceName(w.bucket.snapshot()[key]))
	}
	for _, key := range w.bucket.keys("/_versions/") {
		w.bucket.set(key, nil)
	}
}

func TestEveryRestoreGivesAReusedNameItsLastVersion(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish("d@v1", "withdrawn")
		w.publish("d@v1", "corrected")
		if got := fmt.Sprint(w.archives("d")); got != "[d@v1.1 d@v1.2]" {
			w.Errorf("the store lists %s", got)
		}
		w.must(errors.Join(w.checkExport("d@v1", "corrected"), w.checkExport("d@v1.1", "withdrawn"), w.checkExport("d@v1.2", "corrected")))
		w.must(second(w.store.Restore(w.Context(), w.cell, "d@v1", archive.RestoreOptions{As: "copy"})))
		w.must(second(w.store.Salvage(w.Context(), w.cell, "d@v1", archive.RestoreOptions{As: "copy@salvaged"})))
		w.awaitTags("copy", "salvaged:corrected v1:corrected")
		w.wantRecovery("", archive.RestoreOptions{}, "map[d:corrected]")
		w.awaitTags("d", "v1:corrected v1.1:withdrawn")
	})
}

func TestATagWithAReusedNameIsEvictedAndItsArchiveProtected(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish("d@v1", "withdrawn")
		w.publish("d@v1", "corrected")
		w.must(w.evict("d@v1"))
		remove := func(name string) error { return second(w.store.Remove(w.Context(), name, archive.InCell(w.cell))) }
		w.wantError(remove("d@v1.2"), errs.Busy, "only copy")
		w.wantError(remove("d@v1"), errs.Conflict, "two versions")
		w.must(remove("d@v1.1"))
		w.wantError(remove("d@v1"), errs.NotFound, "no such archive")
		w.must(w.store.Stage(w.Context(), w.cell, "d@v1", nil))
		w.awaitTags("d", "v1:corrected")
	})
}

func TestAReplacedVersionIsNeverRestoredSilently(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish("d@v1", "withdrawn")
		w.tagText("d@v1", "never archived")
		w.tagText("d@v2", "second")
		w.create("d@v2")
		r, err := w.store.Restore(w.Context(), w.cell, "d@v1", archive.RestoreOptions{As: "copy"})
		if err != nil || r.Name != "copy@v1.1" || !strings.Contains(r.Warning, "earlier version") {
			w.Errorf("got %+v, %v", r, err)
		}
		w.wantError(second(w.store.NewReader(w.Context(), "d@v1")), errs.NotFound, "d@v1.1")
	})
}

func TestATagDoesNotShareTheFateOfAnEarlierVolumeWithItsData(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish("d@v1", "same")
		w.must(w.cell.RemoveVolume(w.Context(), "d", true))
		w.publish("d@v1", "same")
		w.must(w.store.RecordVolumes(w.Context(), w.cell, ""))
		w.wantRecovery("", archive.RestoreOptions{SkipRemoved: true}, "map[d:same]")
		w.awaitTags("d", "v1:same")
	})
}

// The second tag has the ID 2, so an earlier release has stored it as v1.2 in each case.
func TestReusedNamesInTheStoreOfAnEarlierRelease(t *testing.T) {
	for _, name := range []string{"d@v1", "d@v1.2"} {
		for _, isDataset := range []bool{true, false} {
			inWorld(t, func(w *world) {
				create := func(name string, seed byte) {
					_ = w.cell.RemoveSnapshot(w.Context(), name) // There may be none.
					if isDataset {
						w.importDataset(name, random(seed, block))
					} else {
						w.tagText(name, fmt.Sprint(seed))
					}
					w.archiveTags("d")
				}
				create("d@v1", 1)
				create(name, 2)
				w.asEarlierRelease()
				for _, isKnown := range []bool{isDataset, true} {
					r, err := w.store.Verify(w.Context(), "d@v1", nil)
					if err != nil || (r.Warning == "") != isKnown || isKnown && r.Digest != w.ready("d@v1").Digest {
						w.Errorf("with %s (a dataset: %v): got %+v, %v", name, isDataset, r, err)
					}
					w.archiveTags("d") // The source is upgraded.
				}
			})
		}
	}
}

func TestALostNewestManifestIsDetected(t *testing.T) {
	inWorld(t, func(w *world) {
		verify := func() error {
			return w.store.VerifyAll(w.Context(), "", archive.VerifyOptions{}, func(archive.Result, error) {})
		}
		lose := func(name string) {
			for _, key := range w.bucket.keys(name + ".manifest") {
				w.bucket.set(key, nil)
			}
		}
		p := client.Policy{Volume: "d", Tags: true}
		w.publish("d@v1", "first")
		w.publish("d@v2", "second")
		lose("@v2")
		w.wantError(verify(), errs.Corrupt, "newest archive, d@v2")
		w.wantError(w.store.VerifyPolicy(w.Context(), p), errs.Corrupt, "d@v2")
		w.wantError(second(w.restoreAll(w.store, w.cell)), errs.Corrupt, "1 of 2")
		w.archiveTags("d")
		if w.must(verify()); !slices.Contains(w.removalEvents(), "d@v2") {
			w.Error("no event names the archive that was lost")
		}

		lose("@v2")
		w.must(w.cell.RemoveSnapshot(w.Context(), "d@v2"))
		w.wantError(second(archive.ApplyPolicy(w.Context(), w.cell, p, w.store)), errs.Corrupt, "d@v2")
		w.wantError(second(w.store.Remove(w.Context(), "d@v2", archive.RemoveOptions{})), errs.NotFound, "")
		w.must(verify())

		w.must(w.evict("d@v1"))
		w.publish("d@v3", "third")
		lose("@v1")
		w.wantError(second(archive.ApplyPolicy(w.Context(), w.cell, p, w.store)), errs.Corrupt, "evicted tag d@v1")
	})
}

func TestARemovalByAnEarlierReleaseIsNoLoss(t *testing.T) {
	inWorld(t, func(w *world) {
		w.publish("d@v1", "first")
		w.publish("d@v2", "second")
		const catalog = "p/default/_versions/d"
		before := w.bucket.snapshot()[catalog]
		w.must(second(w.store.Remove(w.Context(), "d@v2", archive.RemoveOptions{})))
		w.bucket.set(catalog, before)
		w.wantRecovery("", archive.RestoreOptions{}, "map[d:first]")
	})
}
