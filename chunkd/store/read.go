package store

import (
	"errors"
	"io"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// Read fills dst with the ranges' bytes one after another and gives their
// number. It sees units that were appended and not synced. A block that no
// stripe covers reads as zeros. The bytes are not verified here: their CRCs are,
// by the reader. A unit that is known to be damaged is Corrupt.
func (s *Store) Read(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte) (int, error) {
	return s.read(ref, ranges, dst, vfs.File.ReadAt)
}

// ReadDirect is Read past the page cache, if dst is aligned (vfs.AlignedBytes). A scrub
// must see what the device has, and a rebuild must not push out what clients read.
func (s *Store) ReadDirect(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte) (int, error) {
	return s.read(ref, ranges, dst, vfs.File.ReadDirect)
}

// fileRead is one of the ways to read a file.
type fileRead func(f vfs.File, p []byte, off int64) (int, error)

func (s *Store) read(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte, how fileRead) (int, error) {
	n, err := s.readRanges(ref, ranges, dst, how)
	if err != nil {
		return 0, device.WrapRead(err, "read shard %v", ref.ShardKey)
	}
	return n, nil
}

func (s *Store) readRanges(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte, how fileRead) (int, error) {
	r, file, sh, err := s.openRead(ref)
	if err != nil {
		return 0, err
	}
	defer s.closeRead(file, sh)
	n := 0
	for _, g := range ranges {
		if err := r.CheckRange(g); err != nil {
			return 0, err
		}
		if n+int(g.Length) > len(dst) {
			return 0, errs.New(errs.InvalidArgument, "", "%d bytes of room for the ranges are too few", len(dst))
		}
		if r.Doubts {
			if err := s.checkDoubts(ref.ShardKey, g.Offset, int64(g.Length)); err != nil {
				return 0, err
			}
		}
		if err := s.readRange(sh, file, g.Offset, dst[n:n+int(g.Length)], how); err != nil {
			return 0, err
		}
		n += int(g.Length)
	}
	return n, nil
}

// openRead finds a shard and its file; sh is nil when nothing of it is in memory
// or in the log. closeRead must follow.
func (s *Store) openRead(ref frame.ShardRef) (r shardtable.Row, file *datafile.File, sh *shardtable.Shard, err error) {
	if err := s.dev.Err(); err != nil {
		return shardtable.Row{}, nil, nil, err
	}
	i, r, err := s.table.Find(ref)
	if err != nil {
		return shardtable.Row{}, nil, nil, err
	}
	if file, err = s.fileOf(r.Ref()); err != nil {
		return shardtable.Row{}, nil, nil, device.Wrap(err, "open data file")
	}
	if r.State != format.ShardFinalized {
		sh = s.table.PinActive(i, ref)
	}
	return r, file, sh, nil
}

// fileOf gives the data file of a shard that nothing keeps from being deleted. A delete knows
// only of those who have the file already: who opens it looks again.
func (s *Store) fileOf(ref frame.ShardRef) (*datafile.File, error) {
	name := datafile.Name{Key: ref.ShardKey, Generation: ref.Generation}
	if file := s.files.Share(name); file != nil {
		return file, nil
	}
	file, err := s.files.Acquire(name)
	if _, _, gone := s.table.Find(ref); gone != nil {
		if file != nil {
			s.files.Forget(name)
			s.files.Release(file)
		}
		return nil, gone
	}
	return file, err
}

func (s *Store) closeRead(file *datafile.File, sh *shardtable.Shard) {
	s.files.Release(file)
	if sh != nil {
		s.table.Unpin(sh)
	}
}

// readRange reads one range. A unit may move from memory to the log to the data
// file while it is read; drops counts the moves, and when one came between, the
// range is read again.
func (s *Store) readRange(sh *shardtable.Shard, file *datafile.File, off layout.ShardOffset, p []byte, how fileRead) error {
	if sh == nil {
		return readFile(file, int64(off), p, how)
	}
	for {
		drops, covered := sh.Look(off, len(p))
		if !covered {
			if err := readFile(file, int64(off), p, how); err != nil {
				return err
			}
		}
		same, err := s.overlay(sh, drops, off, p)
		if same {
			return err
		}
	}
}

// readFile reads from a data file; what lies past its end reads as zeros.
func readFile(file *datafile.File, off int64, p []byte, how fileRead) error {
	n, err := how(file.File, p, off)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}

// overlay puts the units that are not in the data file over p. same is false
// when one moved meanwhile. Units in memory are copied under the lock, as their
// memory is used again once they are in the log; at most SmallAppend each.
func (s *Store) overlay(sh *shardtable.Shard, drops uint64, off layout.ShardOffset, p []byte) (same bool, err error) {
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
