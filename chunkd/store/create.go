package store

import (
	"errors"
	"io/fs"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/datafile"
	"strake/chunkd/store/internal/device"
	"strake/chunkd/store/internal/index"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Create durably creates a shard and reserves its full length. An identical retry succeeds. Create
// returns Conflict if the shard exists with a different spec, or if this generation or a later one
// was deleted here. It checks for space (NoSpace) before it writes anything.
func (s *Store) Create(spec ShardSpec) error {
	if err := s.create(&spec); err != nil {
		return device.Wrap(err, "create shard %v", spec.Key)
	}
	return nil
}

func (s *Store) create(spec *ShardSpec) error {
	if err := s.dev.Err(); err != nil {
		return err
	}
	if err := s.checkSpec(spec); err != nil {
		return err
	}
	// The lock is held across the I/O so that two creates of one shard cannot both pass the checks.
	// This costs little: shards rarely share a lock, and are created before they are needed.
	lock := s.creatingLock(spec.Key)
	lock.Lock()
	defer lock.Unlock()
	if exists, err := s.sameSpec(spec); exists || err != nil {
		return err
	}
	if err := s.checkTombstone(spec); err != nil {
		return err
	}
	if err := s.reserve(int64(spec.Length), spec.Purpose); err != nil {
		return err
	}
	err := s.writeShard(spec)
	s.table.Unreserve(int64(spec.Length)) // the row takes over the charge
	return err
}

func (s *Store) creatingLock(k layout.ShardKey) *shardtable.SyncLock {
	return &s.creating[(uint64(k.Segment)*31+uint64(k.Shard))%uint64(len(s.creating))]
}

func (s *Store) checkSpec(spec *ShardSpec) error {
	switch {
	case spec.Cell != s.super.Load().Cell:
		return errs.New(errs.WrongCell, "", "the shard is of cell %x", uint64(spec.Cell))
	case !spec.Geometry.Valid() || int(spec.Key.Shard) >= spec.Geometry.Shards(),
		spec.Key.Segment == 0, spec.Volume == 0, spec.Generation == 0, spec.Epoch == 0,
		spec.Length <= 0, spec.Length > layout.MaxShardLength, spec.Length%layout.BlockSize != 0:
		return errs.New(errs.InvalidArgument, "", "impossible specification %+v", *spec)
	}
	return nil
}

// sameSpec reports whether the shard exists. It returns Conflict if its spec differs.
func (s *Store) sameSpec(spec *ShardSpec) (exists bool, err error) {
	i, exists := s.table.Lookup(spec.Key)
	if !exists {
		return false, nil
	}
	r := s.table.Row(i)
	if r.Generation != spec.Generation || r.Volume != spec.Volume || r.Epoch != spec.Epoch || r.Geometry != spec.Geometry ||
		int64(r.Length)*layout.BlockSize != int64(spec.Length) || r.Flags&format.FlagMap != 0 != spec.Map {
		return true, errs.New(errs.Conflict, "", "it exists with another specification")
	}
	return true, nil
}

// checkTombstone rejects generations up to the deleted one. A higher generation is allowed, because
// it is a new placement of the shard with its own file.
func (s *Store) checkTombstone(spec *ShardSpec) error {
	g, ok, err := s.tombstone(spec.Key)
	if err != nil || !ok || spec.Generation > g {
		return err
	}
	return errs.New(errs.Conflict, "", "generation %d was deleted here and cannot be reused", spec.Generation)
}

func (s *Store) tombstone(key layout.ShardKey) (layout.Generation, bool, error) {
	v, ok, err := s.index.Get(format.AppendShardKey(nil, format.KindTombstone, key))
	if err != nil || !ok {
		return 0, false, err
	}
	g, err := format.DecodeTombstone(v)
	return g, true, err
}

// writeShard durably creates the data file and then commits the shard's record. A crash in between
// leaves a file without a record, which the next Open removes.
func (s *Store) writeShard(spec *ShardSpec) error {
	path := datafile.Name{Key: spec.Key, Generation: spec.Generation}.Path()
	if err := s.data.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err // left by a create that failed
	}
	f, err := s.data.Create(path)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := s.data.SyncDir(device.ShardDir); err != nil {
		return err
	}
	rec := format.Shard{Key: spec.Key, Generation: spec.Generation, State: format.ShardOpen, Geometry: spec.Geometry,
		Cell: spec.Cell, Volume: spec.Volume, Epoch: spec.Epoch, Length: spec.Length}
	if spec.Map {
		rec.Flags |= format.FlagMap
	}
	b := s.index.NewBatch()
	if err := index.PutShard(b, &rec); err != nil {
		return err
	}
	if err := s.commit(b); err != nil {
		return err
	}
	s.table.Insert(shardtable.RowOf(&rec))
	return nil
}

func missingRecord(key layout.ShardKey) error {
	return errs.New(errs.Corrupt, "read index", "the record of shard %v is missing", key)
}
