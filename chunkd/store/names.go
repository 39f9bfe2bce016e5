package store

import (
	"errors"
	"fmt"
	"io/fs"

	"strake/internal/vfs"
	"strake/proto/frame"
)

// A file that is open can be read, written and synced long after somebody removed it, or
// put another in its place. Only its name tells what the next Open will find.

// CheckFile answers Corrupt when a shard's data file is missing, or is not the one that the
// store has open. That one goes on serving: it may be needed to repair other shards.
// Other errors: NotHere, StaleGeneration, Unavailable.
func (s *Store) CheckFile(ref frame.ShardRef) error {
	err := s.findFile(fileName{ref.ShardKey, ref.Generation})
	if _, _, gone := s.table.find(ref); gone != nil { // afterwards: a delete takes the file last
		err = gone
	}
	return typed(err, "look for the data file of shard %v", ref.ShardKey)
}

func (s *Store) findFile(name fileName) error {
	if file := s.files.share(name); file != nil {
		defer s.files.release(file)
		return named(file)
	}
	_, err := s.data.Stat(name.path())
	return err
}

func named(f vfs.File) error {
	ok, err := f.Named()
	if err == nil && !ok {
		err = fmt.Errorf("removed or replaced while it was open: %w", fs.ErrNotExist)
	}
	return err
}

// Reopen lets go of a shard's open data file, for the one that has its name, or else an
// empty one. A repair begins with it.
func (s *Store) Reopen(ref frame.ShardRef) error {
	name := fileName{ref.ShardKey, ref.Generation}
	err := s.alone(ref, func(*shard) error {
		s.files.forget(name)
		return s.ensureFile(name)
	})
	return typed(err, "reopen shard %v", ref.ShardKey)
}

// CheckDirectory fails the device when its directory is gone, or a part that no Open can
// do without: all that it acknowledged from then on would end with the process.
func (s *Store) CheckDirectory() {
	if err := s.findDirectory(); errors.Is(err, fs.ErrNotExist) {
		_ = s.dev.fail(fmt.Errorf("its directory: %w", err))
	}
}

func (s *Store) findDirectory() error {
	super, err := s.data.OpenRead(superblockFile)
	if err != nil {
		return err
	}
	if err := errors.Join(named(super), super.Close()); err != nil {
		return err
	}
	for _, dir := range [...]string{shardDir, logDir} {
		if _, err := s.data.Stat(dir); err != nil {
			return err
		}
	}
	names, err := s.data.List(indexDir)
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("the index: %w", fs.ErrNotExist)
	}
	return err
}
