package archive_test

import (
	"fmt"
	"testing"

	"strake/client/archive"
)

// archiveText archives a new snapshot of a volume with a text as its content.
func (w *world) archiveText(volume, snapshot, text string) {
	w.Helper()
	w.write(volume, text)
	w.must(second(w.cell.CreateSnapshots(w.Context(), volume+"@"+snapshot)))
	w.create(volume + "@" + snapshot)
}

func TestVolumesThatAnEarlierReleaseArchivedAreFollowed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.archiveText("db", "a", "old")
		w.archiveText("ren", "a", "ren")
		w.rename("db", "db-2025")
		w.archiveText("db", "b", "new")
		w.rename("ren", "ren2")
		for _, key := range w.bucket.keys(".manifest") {
			w.bucket.set(key, archive.WithoutMaker(w.bucket.snapshot()[key]))
		}
		for _, key := range w.bucket.keys("/_volumes/") {
			w.bucket.set(key, nil)
		}
		w.must(w.store.RecordVolumes(w.Context(), w.cell, ""))
		w.wantRecovery("db-2025", archive.RestoreOptions{}, "map[db-2025:old]")
		w.wantRecovery("", archive.RestoreOptions{}, "map[db:new db-2025:old ren2:ren]")
	})
}

func TestARenamedVolumeIsFollowedAfterAnUndelete(t *testing.T) {
	inWorld(t, func(w *world) {
		w.archiveText("db", "a", "old")
		w.rename("db", "db-2025")
		w.must(w.cell.RemoveVolume(w.Context(), "db-2025", false))
		w.archiveText("db", "b", "new")
		w.must(second(w.cell.UndeleteVolume(w.Context(), "db-2025", 0)))
		w.must(w.store.RecordVolumes(w.Context(), w.cell, ""))
		w.wantRecovery("", archive.RestoreOptions{}, "map[db:new db-2025:old]")
	})
}

func TestAListingOfAVolumeHasTheArchivesUnderItsFormerNames(t *testing.T) {
	inWorld(t, func(w *world) {
		w.archiveText("old", "1", "data")
		w.rename("old", "new")
		w.archiveText("old", "2", "another volume")
		w.archiveText("new", "3", "data")
		if got := fmt.Sprint(w.archives("new"), w.archives("old")); got != "[old@1 new@3] [old@1 old@2]" {
			w.Errorf("got %s", got)
		}
	})
}
