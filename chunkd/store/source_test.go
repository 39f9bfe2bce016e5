package store

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"strake/chunkd/format"
	"strake/chunkd/readcache"
	"strake/chunkd/store/internal/datafile"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// readAsServer reads a range the way the server does: from the cache, else through an engine.
func readAsServer(s *Store, ref frame.ShardRef, off layout.ShardOffset, n int) (data []byte, crcs []uint32, err error) {
	var src Source
	ranges, data := []frame.ReadRange{{Offset: off, Length: uint32(n)}}, vfs.AlignedBytes(n)
	if !s.TryOpenSource(&src, ref, ranges, true) {
		if err := s.OpenSource(&src, ref, ranges, true); err != nil {
			return nil, nil, err
		}
	}
	defer src.Close()
	switch {
	case src.Cached(off, data):
	case !src.Filed(off, n):
		_, err = s.Read(ref, ranges, data)
	default:
		engine, _ := vfs.NewEngine(vfs.EngineThreads) // files in memory get no other
		done := make(chan error)
		engine.Submit(&vfs.Read{File: src.File(), Buf: data, Off: int64(off), Done: func(n int, err error) func() {
			return func() { done <- src.Check(data, n, err) }
		}})
		if err = <-done; err == nil {
			src.Offer(off, data, 0)
		}
	}
	return data, src.CRCs, err
}

// read reads a shard's acknowledged units three times, which takes them into the cache and out
// again. A read may fail, but must never return wrong bytes.
func (r *run) read(id layout.SegmentID) {
	for _, u := range slices.Repeat(r.m.shard(id).units, 3) {
		if !u.appended || len(u.Payload) == 0 || r.m.shard(id).finalizeTried && u.seq > r.m.shard(id).last {
			continue
		}
		data, crcs, err := readAsServer(r.s, u.Ref, u.offset, len(u.Payload))
		if err == nil && (!bytes.Equal(data, u.Payload) || crcs[0] != crcOf(data)) {
			r.m.misread = append(r.m.misread, u)
		}
	}
}

func cachingStore(t *testing.T, fsys vfs.FS) *Store {
	opts := testOptions
	opts.Cache = readcache.New(4 << 20)
	s, err := Open(formatted(t, fsys), format.Superblock{}, opts)
	ok(t, err)
	t.Cleanup(func() { ok(t, s.Close()) })
	return s
}

// warm reads shard 1 until the cache may have it, and reports whether it does.
func warm(t *testing.T, s *Store, off layout.ShardOffset, want []byte) bool {
	t.Helper()
	var hits uint64
	for range 3 {
		hits = s.Counters().CacheHitBytes
		got, _, err := readAsServer(s, testRef(1), off, len(want))
		if ok(t, err); !bytes.Equal(got, want) {
			t.Fatalf("the %d bytes at %d are not what the shard holds", len(want), off)
		}
	}
	return s.Counters().CacheHitBytes > hits
}

func TestTheCacheIsNeverStale(t *testing.T) {
	const size = 64 << 10
	s, zeros := cachingStore(t, newMem()), make([]byte, size)
	first, second := unitOf(1, 5, 1, 0, size), unitOf(1, 5, 2, size, size)
	ok(t, s.Create(testSpec(1)))
	if warm(t, s, 0, zeros) {
		t.Error("a place that is yet to be written was cached")
	}
	ok(t, errors.Join(s.Append(first), s.Append(second)))
	if !warm(t, s, 0, first.Payload) || !warm(t, s, size, second.Payload) {
		t.Fatal("units of an open shard were not cached")
	}
	ok(t, s.Finalize(testRef(1), 1, sealOf(first)))
	warm(t, s, size, zeros) // the seal dropped the second unit
	warm(t, s, 0, first.Payload)

	ok(t, s.Discard(testRef(1)))
	_, _, err := readAsServer(s, testRef(1), 0, size)
	is(t, err, errs.NotHere)

	ok(t, s.Create(testSpec(1))) // a rebuild, under the same name and generation
	warm(t, s, 0, zeros)
	ok(t, filled(s, first))
	warm(t, s, 0, first.Payload)
	other := unitOf(1, 5, 2, 0, size)
	ok(t, s.Fill(testRef(1), []Unit{{Header: other.Header, Payload: other.Payload}}, nil))
	warm(t, s, 0, other.Payload)
}

func TestTheCacheKeepsNoCorruptBlockAndHidesNoneFromAScrub(t *testing.T) {
	fsys := newMem()
	s, a := cachingStore(t, fsys), unitOf(1, 5, 1, 0, 64<<10)
	ok(t, errors.Join(s.Create(testSpec(1)), s.Append(a), s.Finalize(testRef(1), 1, sealOf(a))))
	overwrite := func(with []byte) {
		f, err := fsys.Open(datafile.Name{Key: a.Ref.ShardKey, Generation: 1}.Path())
		ok(t, err)
		_, err = f.WriteAt(with, 0)
		ok(t, errors.Join(err, f.Close()))
	}
	corrupt := append([]byte("corrupt"), a.Payload[7:]...)
	overwrite(corrupt)
	if warm(t, s, 0, corrupt) {
		t.Error("a corrupt block was cached")
	}
	overwrite(a.Payload)
	if !warm(t, s, 0, a.Payload) {
		t.Fatal("the good block was not cached")
	}
	overwrite(corrupt)
	got := make([]byte, len(corrupt))
	_, err := s.Read(a.Ref, []frame.ReadRange{{Length: uint32(len(got))}}, got)
	if ok(t, err); !bytes.Equal(got, corrupt) {
		t.Error("a read did not see what the device has")
	}
}

// A buffered write beside a direct one can make Linux fail the next sync of a healthy device, and
// a buffered read makes that likelier. So no page of a data file may ever enter the page cache.
func TestDataFilesStayOutOfThePageCache(t *testing.T) {
	dir := t.TempDir()
	fsys, err := vfs.NewOS(dir)
	ok(t, err)
	m := newModel()
	workload(m, fsys)
	m.verify(t, fsys)
	names, err := filepath.Glob(filepath.Join(dir, ShardDir, "*"))
	if ok(t, err); len(names) == 0 {
		t.Fatal("the workload left no data file")
	}
	for _, name := range names {
		f, err := fsys.OpenRead(ShardDir + "/" + filepath.Base(name))
		ok(t, err)
		defer f.Close()
		fd, _ := f.Fd()
		var stat unix.Cachestat_t
		if _, direct := vfs.DirectFd(f); !direct || unix.Cachestat(uint(fd), &unix.CachestatRange{}, &stat, 0) != nil {
			skiptest.Unsupported(t, skiptest.Kernel, "no direct I/O in %s, or no cachestat", os.TempDir())
		}
		if stat.Cache > 0 {
			t.Errorf("%d pages of %s are in the page cache", stat.Cache, name)
		}
	}
}

func TestSumsOfSmallUnitsInAnOpenShardAreCachedUpToAHole(t *testing.T) {
	const unit, span = 2 * layout.BlockSize, 64 << 10
	s := opened(t, formatted(t, newMem()))
	ok(t, s.Create(testSpec(1)))
	unitAt := func(off int) Append { return unitOf(1, 5, layout.Seq(1+off/unit), layout.ShardOffset(off), unit) }
	late := unitAt(span + unit)
	for off := 0; off < 2*span; off += unit {
		if off != span+unit {
			ok(t, s.Append(unitAt(off)))
		}
	}
	synced(t, s, 1)
	ok(t, s.moveAll())
	for off, want := range map[layout.ShardOffset]bool{0: true, span: false} {
		_, _, err := readAsServer(s, testRef(1), off, layout.BlockSize)
		ok(t, err)
		var src Source
		if got := s.TryOpenSource(&src, testRef(1), []frame.ReadRange{{Offset: off + 3*unit, Length: unit}}, true); got != want {
			t.Errorf("after a read at %d, the sums of its neighbours are cached: %v, want %v", off, got, want)
		}
		src.Close()
	}
	ok(t, s.Append(late))
	if data, crcs, err := readAsServer(s, testRef(1), span+unit, unit); err != nil || !bytes.Equal(data, late.Payload) || crcs[0] != crcOf(data) {
		t.Errorf("the unit that filled the hole has wrong bytes or checksums: %v", err)
	}
}

func TestAUnitInTheLogDoesNotKeepEarlierOnesFromTheEngine(t *testing.T) {
	const unit = layout.BlockSize
	s := opened(t, formatted(t, newMem()))
	ok(t, errors.Join(s.Create(testSpec(1)), s.Append(unitOf(1, 5, 1, 0, unit))))
	synced(t, s, 1)
	ok(t, errors.Join(s.moveAll(), s.Append(unitOf(1, 5, 2, unit, unit))))
	synced(t, s, 1)
	var src Source
	ok(t, s.OpenSource(&src, testRef(1), []frame.ReadRange{{Offset: 0, Length: unit}, {Offset: unit, Length: unit}}, true))
	defer src.Close()
	if moved, logged := src.Filed(0, unit), src.Filed(unit, unit); !moved || logged {
		t.Errorf("the data file has the moved unit: %v, and the logged one: %v", moved, logged)
	}
}
