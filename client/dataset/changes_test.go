package dataset

import (
	"io/fs"
	"os"
	"testing"
	"time"

	"strake/client"
)

func wantChanges(t *testing.T, r ImportResult, before, after tree) {
	t.Helper()
	var added, replaced int64
	for name, data := range after {
		if old, found := before[name]; !found {
			added++
		} else if old != data {
			replaced++
		}
	}
	removed := int64(len(before)-len(after)) + added
	if r.AddedFiles != added || r.ReplacedFiles != replaced || r.RemovedFiles != removed {
		t.Errorf("%+v, want %d added, %d replaced and %d removed", r, added, replaced, removed)
	}
}

func TestImportCountsChangesByTheirBytes(t *testing.T) {
	cell := startCell(t)
	v1 := tree{"d/touched": "same", "d/edited": random(1, 5<<20), "d/grown": "a", "d/gone": "x", "d/empty": ""}
	wantChanges(t, mustImport(t, cell, "ds@v1", Path(v1.dir(t))), nil, v1)
	v2 := tree{"d/touched": "same", "d/edited": random(2, 5<<20), "d/grown": "ab", "d/new": "x", "d/empty": ""}
	dir := v2.dir(t)
	must(t, os.Chtimes(dir+"/d/touched", time.Time{}, testTime.Add(time.Hour)))
	wantChanges(t, mustImport(t, cell, "ds@v2", Path(dir)), v1, v2)
	wantChanges(t, mustImport(t, cell, "ds@v3", Path(dir)), v2, v2)
	o := ImportOptions{Base: "ds@v1", Prefix: "./d/", Exclude: []string{"d/gone"}}
	wantChanges(t, importWith(t, cell, "other@v1", o, Path(dir+"/d")), v1, v2)
	check(t, cell, "other@v1", v2)
}

func TestAVersionSharesItsFilesWithAnEarlierBase(t *testing.T) {
	cell := startCell(t)
	v1 := tree{"a": random(1, 1<<20), "b": random(2, 1<<20), "c": random(3, 1<<20)}
	v2 := tree{"b": random(4, 1<<20)}
	mustImport(t, cell, "ds@v1", stream(v1.tar(t)))
	mustImport(t, cell, "ds@v2", stream(v2.tar(t)))
	r := importWith(t, cell, "ds@v3", ImportOptions{Base: "ds@v1"}, stream(tree{"d": "new"}.tar(t)))
	if r.WrittenBytes > 64<<10 {
		t.Errorf("%+v, want only the new file written", r)
	}
	if snapshots, _, err := cell.Snapshots(t.Context(), "ds", 0, 0, false); len(snapshots) != 3 {
		t.Errorf("got the snapshots %+v, %v; want only the versions", snapshots, err)
	}
	check(t, cell, "ds@v1", v1)
	must(t, cell.RemoveSnapshot(t.Context(), "ds@v1"))
	v1["d"] = "new"
	check(t, cell, "ds@v2", v2)
	check(t, cell, "ds@v3", v1)

	// A rollback must not discard what another program has written.
	vol, err := cell.Open(t.Context(), "ds", client.OpenOptions{Write: true})
	must(t, err)
	_, err = vol.WriteAt([]byte("foreign"), 50_000)
	must(t, err)
	must(t, vol.Close())
	_, err = Import(t.Context(), cell, "ds@v4", ImportOptions{Base: "ds@v2"})
	wantError(t, err, client.ErrConflict, "was modified")
}

func TestPathInReadsAnFS(t *testing.T) {
	cell := startCell(t)
	dir := tree{"d/a": "a", "d/e/b": "b", "p.tgz": string(gzipped(tree{"member": "m"}.tar(t)))}.dir(t)
	must(t, os.Symlink("e", dir+"/d/link"))
	in := func(name string) Input { return PathIn(name, os.DirFS(dir), name) }
	mustImport(t, cell, "ds@v1", in("d"), in("p.tgz"), in("d/e/b"))
	check(t, cell, "ds@v1", tree{"a": "a", "e/b": "b", "member": "m", "b": "b"})
	d, _ := open(t, cell, "ds@v1")
	if target, err := fs.ReadLink(d.FS(t.Context()), "link"); target != "e" {
		t.Errorf("the link leads to %q: %v", target, err)
	}
	importWith(t, cell, "ds@v2", ImportOptions{Dereference: true, Exclude: []string{"e/"}}, in("d"))
	check(t, cell, "ds@v2", tree{"a": "a", "link/b": "b"})

	must(t, os.Symlink("..", dir+"/d/e/up"))
	_, err := Import(t.Context(), cell, "ds@v3", ImportOptions{Dereference: true}, in("d"))
	wantError(t, err, client.ErrInvalidArgument, "d/e/up leads back")
	grow := func(p Progress) {
		if p.Files > 0 {
			must(t, os.Truncate(dir+"/d/a", 2))
		}
	}
	_, err = Import(t.Context(), cell, "ds@v3", ImportOptions{Progress: grow}, in("d/a"))
	wantError(t, err, client.ErrConflict, "changed during the import")
}
