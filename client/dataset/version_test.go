package dataset

import (
	"archive/tar"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"testing"

	"strake/client"
	"strake/client/dataset/internal/index"
	"strake/internal/skiptest"
)

func TestNewVersionStoresOnlyTheDifferences(t *testing.T) {
	cell, v1 := startCell(t), tree{}
	for i := range 40 {
		v1[fmt.Sprintf("c%d/%02d", i%4, i)] = random(byte(i), 50_000+i)
	}
	v1["c1/empty"] = ""
	mustImport(t, cell, "ds@v1", Path(v1.dir(t)))
	before := check(t, cell, "ds@v1", v1)

	// Adding a multiple of the generator polynomial keeps every CRC32C.
	forged := []byte(v1["c2/02"])
	for i, b := range []byte{0xf1, 0x76, 0xec, 0x05, 0x01} {
		forged[100+i] ^= b
	}
	if table := crc32.MakeTable(crc32.Castagnoli); crc32.Checksum(forged, table) != crc32.Checksum([]byte(v1["c2/02"]), table) {
		t.Fatal("the forged file has another checksum")
	}
	v2 := maps.Clone(v1)
	v2["c2/02"], v2["c0/04"], v2["added"] = string(forged), "shorter", random(99, 10_000)
	for _, name := range []string{"c0/00", "c1/empty", "c2/06", "c2/10", "c3/39"} {
		delete(v2, name)
	}
	dir := v2.dir(t)
	must(t, os.Chmod(dir+"/c1/01", 0o600))
	if r := mustImport(t, cell, "ds@v2", Path(dir)); r.WrittenBytes > 80_000 || r.KeptFiles != 35 || r.Resumed {
		t.Errorf("%+v", r)
	}
	for name, offset := range check(t, cell, "ds@v2", v2) {
		if name != "added" && name != "c0/04" && offset != before[name] {
			t.Errorf("%s moved from %d to %d", name, before[name], offset)
		}
	}
	if r := mustImport(t, cell, "ds@v3", Path(dir)); r.WrittenBytes != 0 {
		t.Errorf("importing the same files wrote %d bytes", r.WrittenBytes)
	}
	check(t, cell, "ds@v1", v1)
}

// The file is larger than Python's recursion limit would allow as one run of padding.
func TestTarSkipsAHugeRemovedFile(t *testing.T) {
	skiptest.Long(t, "moves much data")
	cell := startCell(t)
	files := tree{"a": "first", "huge": "", "z": "last"}
	dir := files.dir(t)
	must(t, os.Truncate(dir+"/huge", 340<<20))
	must(t, os.Symlink("z", dir+"/link"))
	mustImport(t, cell, "ds@v1", Path(dir))
	must(t, os.Remove(dir+"/huge"))
	delete(files, "huge")
	mustImport(t, cell, "ds@v2", Path(dir))
	check(t, cell, "ds@v2", files)
	_, vol := open(t, cell, "ds@v2")
	out := extract(t, vol, pythonTar)
	checkTree(t, "tarfile", readTree(t, out), files)
	if target, _ := os.Readlink(out + "/link"); target != "z" {
		t.Errorf("the link points to %q", target)
	}
}

func TestVersionsFollowAResizeAClonedTagAndARollback(t *testing.T) {
	cell, ctx := startCell(t), t.Context()
	v1, v2 := tree{"a": random(1, 9000), "b": "b"}, tree{"a": random(1, 9000), "c": "c"}
	mustImport(t, cell, "ds@v1", stream(v1.tar(t)))
	_, err := cell.ResizeVolume(ctx, "ds", 2<<20, false)
	must(t, err)
	_, err = cell.CloneVolume(ctx, "ds@v1", "fork")
	must(t, err)
	for _, name := range []string{"ds@v2", "fork@v2", "ds@v3"} {
		if r := mustImport(t, cell, name, stream(v2.tar(t))); r.KeptFiles != 1 {
			t.Errorf("%s: %+v", name, r)
		}
		check(t, cell, name, v2)
		_, _, err = cell.RollbackVolume(ctx, "ds@v1", false)
		must(t, err)
	}
}

func TestInterruptedImportResumesWithinAFile(t *testing.T) {
	cell := startCell(t)
	files := tree{"a": random(1, 1<<20), "b": random(2, 9<<20), "c": "c"}
	archive := files.tar(t, tar.Header{Name: "twin", Typeflag: tar.TypeLink, Linkname: "c"})
	_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{}, stream(archive[:9<<20]))
	wantError(t, err, client.ErrCorrupt, "truncated")
	_, err = cell.CreateSnapshots(t.Context(), "ds@half")
	must(t, err)
	half, err := cell.OpenSnapshot(t.Context(), "ds@half")
	must(t, err)
	defer half.Close()
	_, err = Open(t.Context(), half, Options{})
	wantError(t, err, client.ErrInvalidArgument, "unfinished import")

	if r := mustImport(t, cell, "ds@v1", stream(archive)); !r.Resumed || r.WrittenBytes > 2<<20+64<<10 {
		t.Errorf("%+v, want only the last 2 MiB written", r)
	}
	files["twin"] = "c"
	check(t, cell, "ds@v1", files)
}

func TestImportResumesFromItsCheckpointAfterACrash(t *testing.T) {
	servers := startServers(t)
	files := tree{"a": "first", "b": random(1, 100_000), "c": "last"}
	dir := files.dir(t)
	must(t, os.Truncate(dir+"/b", checkpointBytes+8*batchSize))
	crashing, crashed := servers.Dial(), false
	_, err := Import(t.Context(), crashing, "ds@v1", ImportOptions{Workers: 2, Progress: func(p Progress) {
		if p.Bytes > checkpointBytes && !crashed {
			crashed = true
			crashing.Abandon()
		}
	}}, Path(dir))
	if err == nil {
		t.Fatal("the import survived the crash")
	}
	cell := servers.Dial()
	r, err := Import(t.Context(), cell, "ds@v1", ImportOptions{Force: true}, Path(dir))
	must(t, err)
	if !r.Resumed || r.KeptFiles != 2 || r.WrittenBytes > 50_000 {
		t.Errorf("%+v, want only the last file and the index written", r)
	}
	d, _ := open(t, cell, "ds@v1")
	must(t, d.Verify(t.Context(), nil))
	e, err := d.Lookup(t.Context(), "b")
	must(t, err)
	head := make([]byte, len(files["b"]))
	if _, err := d.ReadAt(t.Context(), e, head, 0); err != nil || string(head) != files["b"] {
		t.Errorf("the resumed file has other data: %v", err)
	}
}

// Each version is preceded by imports of other files that are canceled at random points.
func TestImportContinuesFromAnyInterruption(t *testing.T) {
	cell, rng := startCell(t), rand.New(rand.NewPCG(1, 2))
	pick := func() tree {
		files := tree{"stable": random(0, 5000)}
		for i := range 8 {
			if rng.IntN(3) > 0 {
				files[fmt.Sprintf("d%d/%d", i%3, i)] = random(byte(rng.IntN(2)), rng.IntN(3)*i*1500)
			}
		}
		return files
	}
	states, stable := map[index.State]bool{}, int64(0)
	for version := range 12 {
		name := fmt.Sprintf("ds@v%d", version)
		for range 2 {
			states[interrupt(t, cell, name, pick(), rng.IntN(14))] = true
		}
		files := pick()
		mustImport(t, cell, name, stream(files.tar(t)))
		offset := check(t, cell, name, files)["stable"]
		if version > 0 && offset != stable {
			t.Errorf("%s: an unchanged file moved from %d to %d", name, stable, offset)
		}
		stable = offset
	}
	if !states[index.Copying] || !states[index.Indexed] {
		t.Errorf("the interruptions left only the states %v", states)
	}
}

// interrupt cancels an import after some progress reports, and returns the state that it left.
func interrupt(t *testing.T, cell *client.Cell, name string, files tree, reports int) index.State {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := Import(ctx, cell, name, ImportOptions{Workers: 1, Progress: func(Progress) {
		if reports--; reports < 0 {
			cancel()
		}
	}}, stream(files.tar(t)))
	if err == nil {
		must(t, cell.RemoveSnapshot(t.Context(), name))
	} else {
		wantError(t, err, client.ErrCanceled, "")
	}
	vol, err := cell.Open(t.Context(), "ds", client.OpenOptions{})
	must(t, err)
	defer vol.Close()
	trailer, _, err := readTrailer(t.Context(), vol, vol.Size()-index.TrailerSize)
	must(t, err)
	return trailer.State
}
