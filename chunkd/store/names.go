package store

import (
	"errors"
	"fmt"
	"io/fs"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// An open file can still be read, written and synced after it was removed or replaced. The checks
// below therefore use paths, which determine what the next Open will find.

// CheckFile returns Corrupt if a shard's data file is missing, or is not the file that the store
// has open. The open file keeps serving reads, because it may be needed to repair other shards.
// Other errors: NotHere, StaleGeneration, Unavailable.
func (s *Store) CheckFile(ref frame.ShardRef) error {
	_, err := s.fileSize(datafile.Name{Key: ref.ShardKey, Generation: ref.Generation})
	return s.fileError(ref, err)
}

// CheckLength is like CheckFile, but also returns Corrupt if the file is truncated. For a shard that is not
// finalized, it reports what Open found.
func (s *Store) CheckLength(ref frame.ShardRef) error {
	_, r, err := s.table.Find(ref)
	if err != nil {
		return s.fileError(ref, err)
	}
	size, err := s.fileSize(datafile.Name{Key: ref.ShardKey, Generation: ref.Generation})
	if err == nil && s.isTruncated(&r, size) {
		err = errs.New(errs.Corrupt, "", "it was truncated")
	}
	return s.fileError(ref, err)
}

func (s *Store) isTruncated(r *shardtable.Row, size int64) bool {
	if r.State == format.ShardFinalized {
		return r.Flags&format.FlagUntrimmed == 0 && size < int64(r.End)*layout.BlockSize
	}
	_, truncated := s.truncated.Load(r.Ref())
	return truncated
}

// fileError returns the result of a check of a shard's data file, unless the shard is gone.
func (s *Store) fileError(ref frame.ShardRef, err error) error {
	if _, _, gone := s.table.Find(ref); gone != nil { // checked second: a delete removes the row first
		err = gone
	}
	return device.Wrap(err, "look for the data file of shard %v", ref.ShardKey)
}

// fileSize fails unless a shard's data file exists, and is the file that the store has open.
func (s *Store) fileSize(name datafile.Name) (int64, error) {
	if file := s.files.Share(name); file != nil {
		defer s.files.Release(file)
		if err := checkLinked(file); err != nil {
			return 0, err
		}
		return file.Size()
	}
	info, err := s.data.Stat(name.Path())
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func checkLinked(f vfs.File) error {
	ok, err := f.Named()
	if err == nil && !ok {
		err = fmt.Errorf("removed or replaced while it was open: %w", fs.ErrNotExist)
	}
	return err
}

// Reopen replaces a shard's open data file with the file now at its path, or with an empty one if
// there is none. A repair calls it before writing.
func (s *Store) Reopen(ref frame.ShardRef) error {
	name := datafile.Name{Key: ref.ShardKey, Generation: ref.Generation}
	err := s.withExclusive(ref, func(*shardtable.Shard) error {
		s.files.Forget(name)
		return s.ensureFile(name)
	})
	return device.Wrap(err, "reopen shard %v", ref.ShardKey)
}

// CheckDirectory fails the device if its directory, or a part that Open requires, is gone.
// Otherwise the store would acknowledge writes that are lost when the process exits.
func (s *Store) CheckDirectory() {
	if err := s.findDirectory(); errors.Is(err, fs.ErrNotExist) {
		_ = s.dev.Fail(fmt.Errorf("its directory: %w", err))
	}
}

func (s *Store) findDirectory() error {
	super, err := s.data.OpenRead(device.SuperblockFile)
	if err != nil {
		return err
	}
	if err := errors.Join(checkLinked(super), super.Close()); err != nil {
		return err
	}
	for _, dir := range [...]string{device.ShardDir, device.LogDir} {
		if _, err := s.data.Stat(dir); err != nil {
			return err
		}
	}
	names, err := s.data.List(device.IndexDir)
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("the index: %w", fs.ErrNotExist)
	}
	return err
}
