package shardread

import (
	"errors"
	"io"

	"strake/chunkd/format"
	"strake/chunkd/readcache"
	"strake/chunkd/store/internal/crccache"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/poison"
	"strake/proto/blocksum"
	"strake/proto/frame"
)

// Reader reads the shards of one store. Safe for concurrent use.
type Reader struct {
	Device    *device.Device
	Table     *shardtable.Table
	Index     *index.Index
	Files     *datafile.Cache
	Checksums *crccache.Cache
	Cache     *readcache.Cache // may be nil
	Counters  CacheCounters
}

// Pinned is a shard that is open for reading.
type Pinned struct {
	Row    shardtable.Row
	file   *datafile.File
	Active *shardtable.Shard // nil if the shard has no stripes in memory or in the log
}

// Pin finds a shard and its file. Unpin must follow.
func (r *Reader) Pin(ref frame.ShardRef) (Pinned, error) {
	if err := r.Device.Err(); err != nil {
		return Pinned{}, err
	}
	slot, row, err := r.Table.Find(ref)
	if err != nil {
		return Pinned{}, err
	}
	sh := Pinned{Row: row}
	if sh.file, err = r.fileOf(row.Ref()); err != nil {
		return Pinned{}, device.Wrap(err, "open data file")
	}
	if row.State != format.ShardFinalized {
		sh.Active = r.Table.PinActive(slot, ref)
	}
	return sh, nil
}

// fileOf returns the data file of a shard that may be deleted concurrently. A delete invalidates
// only files that are already open, so after opening one fileOf checks that the shard still exists.
func (r *Reader) fileOf(ref frame.ShardRef) (*datafile.File, error) {
	name := datafile.Name{Key: ref.ShardKey, Generation: ref.Generation}
	if file := r.Files.Share(name); file != nil {
		return file, nil
	}
	file, err := r.Files.Acquire(name)
	if _, _, gone := r.Table.Find(ref); gone != nil {
		if file != nil {
			r.Files.Forget(name)
			r.Files.Release(file)
		}
		return nil, gone
	}
	return file, err
}

// Unpin releases what Pin returned.
func (r *Reader) Unpin(sh Pinned) {
	r.Files.Release(sh.file)
	if sh.Active != nil {
		r.Table.Unpin(sh.Active)
	}
}

// filed reports whether the data file has every unit that overlaps a range.
func (sh *Pinned) filed(g frame.ReadRange) bool {
	return sh.Active == nil || sh.Active.Filed(g.Offset, int(g.Length))
}

// check refuses a range outside the shard, and one that touches a stripe whose log record was damaged: its
// place in the data file was never written and would read as zeros.
func (r *Reader) check(row *shardtable.Row, g frame.ReadRange) error {
	if err := row.CheckRange(g); err != nil || !row.Doubts {
		return err
	}
	return r.Index.DoubtsOf(row.Key(), func(at layout.ShardOffset, seq layout.Seq, unit uint32) error {
		if at < g.Offset+layout.ShardOffset(g.Length) && g.Offset < at+layout.ShardOffset(unit) {
			return index.Doubtful(row.Key(), seq)
		}
		return nil
	})
}

// Read concatenates the ranges into dst, bypassing the read cache, and returns the number of bytes.
// A block that does not match its hash also fails its CRC.
func (r *Reader) Read(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte) (int, error) {
	sh, err := r.Pin(ref)
	if err != nil {
		return 0, err
	}
	defer r.Unpin(sh)
	n := 0
	for _, g := range ranges {
		if err := r.check(&sh.Row, g); err != nil {
			return 0, err
		}
		if n+int(g.Length) > len(dst) {
			return 0, errs.New(errs.InvalidArgument, "", "%d bytes of room for the ranges are too few", len(dst))
		}
		if err := r.readRange(&sh, g, dst[n:n+int(g.Length)]); err != nil {
			return 0, err
		}
		n += int(g.Length)
	}
	return n, nil
}

// readRange reads a range, and alters blocks with a wrong hash so that they fail their CRCs too. If the
// sums are unreadable it returns the bytes as they are, because a rebuild can still check them against the
// headers of other shards.
func (r *Reader) readRange(sh *Pinned, g frame.ReadRange, p []byte) error {
	if sh.Active != nil {
		if _, inLog := sh.Active.Look(g.Offset, len(p)); inLog { // its record was verified, and it is normally in memory
			return sh.read(g.Offset, p)
		}
	}
	var few [fewSums]blocksum.Sum
	sums, _ := r.rangeSums(sh, g, few[:0], false)
	if err := sh.read(g.Offset, p); err != nil {
		return err
	}
	first := blocksum.Place{ShardKey: sh.Row.Key(), Offset: g.Offset}
	for i, sum := range sums {
		sum.Spoil(p[i*layout.BlockSize:][:layout.BlockSize], first.Plus(i))
	}
	return nil
}

// read reads one range. A unit may move from memory or the log to the data file during the read.
// Shard.Drops counts those moves, and read retries if it has changed.
func (sh *Pinned) read(off layout.ShardOffset, p []byte) error {
	if sh.Active == nil {
		return sh.readFile(off, p)
	}
	for {
		drops, covered := sh.Active.Look(off, len(p))
		if !covered {
			if err := sh.readFile(off, p); err != nil {
				return err
			}
		}
		poison.Handoff()
		same, err := overlay(sh.Active, drops, off, p)
		if same {
			return err
		}
	}
}

func (sh *Pinned) readFile(off layout.ShardOffset, p []byte) error {
	n, err := sh.file.ReadDirect(p, int64(off))
	return zeroPastEnd(p, n, err)
}

// zeroPastEnd completes a read of a data file: what lies past its end reads as zeros.
func zeroPastEnd(p []byte, n int, err error) error {
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}

// overlay copies the units that are not in the data file over p. same is false if a unit moved
// meanwhile. Units in memory are copied under the lock, because their buffers are reused once they
// have moved to the data file. Each is at most SmallAppend bytes.
func overlay(sh *shardtable.Shard, drops uint64, off layout.ShardOffset, p []byte) (same bool, err error) {
	var few [4]shardtable.Entry
	inLog := few[:0]
	end := off + layout.ShardOffset(len(p))
	sh.Mu.Lock()
	for i := sh.FirstAt(off); i < len(sh.Entries) && sh.Entries[i].Offset < end; i++ {
		switch e := &sh.Entries[i]; {
		case e.Record != nil:
			from, to := max(off, e.Offset), min(end, e.End())
			copy(p[from-off:to-off], e.Record.Payload()[from-e.Offset:])
		case e.State == shardtable.Logged:
			inLog = append(inLog, *e)
		}
	}
	same = sh.Drops == drops
	sh.Mu.Unlock()
	for i := range inLog {
		e := &inLog[i]
		from, to := max(off, e.Offset), min(end, e.End())
		at := e.Pos + format.LogHeadLen + int64(e.HeaderLen) + int64(from-e.Offset)
		if _, e := e.File.File.ReadAt(p[from-off:to-off], at); e != nil {
			err = e
		}
	}
	if len(inLog) > 0 {
		sh.Mu.Lock()
		same = same && sh.Drops == drops
		sh.Mu.Unlock()
	}
	return same, err
}
