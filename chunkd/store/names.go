package store

import (
	"errors"
	"fmt"
	"io/fs"

	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// A file that is open can be read, written and synced long after somebody removed it, or
// put another in its place. Only its name tells what the next Open will find.

// CheckFile answers Corrupt when a shard's data file is missing, or is not the one that the
// store has open. That one goes on serving: it may be needed to repair other shards.
// Other errors: NotHere, StaleGeneration, Unavailable.
func (s *Store) CheckFile(ref frame.ShardRef) error {
	err := s.findFile(datafile.Name{Key: ref.ShardKey, Generation: ref.Generation})
	if _, _, gone := s.table.Find(ref); gone != nil { // afterwards: a delete takes the file last
		err = gone
	}
	return device.Wrap(err, "look for the data file of shard %v", ref.ShardKey)
}

func (s *Store) findFile(name datafile.Name) error {
	if file := s.files.Share(name); file != nil {
		defer s.files.Release(file)
		return checkLinked(file)
	}
	_, err := s.data.Stat(name.Path())
	return err
}

func checkLinked(f vfs.File) error {
	ok, err := f.Named()
	if err == nil && !ok {
		err = fmt.Errorf("removed or replaced while it was open: %w", fs.ErrNotExist)
	}
	return err
}

// Reopen lets go of a shard's open data file, for the one that has its name, or else an
// empty one. A repair begins with it.
func (s *Store) Reopen(ref frame.ShardRef) error {
	name := datafile.Name{Key: ref.ShardKey, Generation: ref.Generation}
	err := s.withExclusive(ref, func(*shardtable.Shard) error {
		s.files.Forget(name)
		return s.ensureFile(name)
	})
	return device.Wrap(err, "reopen shard %v", ref.ShardKey)
}

// CheckDirectory fails the device when its directory is gone, or a part that no Open can
// do without: all that it acknowledged from then on would end with the process.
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
