package store

import (
	"strake/chunkd/format"
	"strake/chunkd/store/internal/shardtable"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// Stat returns a shard's properties and how much it stores.
func (s *Store) Stat(ref frame.ShardRef) (Stat, error) {
	if err := s.dev.Err(); err != nil {
		return Stat{}, errs.Wrap(err, "stat shard %v", ref.ShardKey)
	}
	i, r, err := s.table.Find(ref)
	if err != nil {
		return Stat{}, errs.Wrap(err, "stat shard %v", ref.ShardKey)
	}
	return s.stat(i, &r), nil
}

// Volume returns a shard's volume, or 0 if the shard is not here. It does no I/O.
func (s *Store) Volume(ref frame.ShardRef) layout.VolumeID {
	_, r, _ := s.table.Find(ref)
	return r.Volume
}

// Each visits all shards in unspecified order, until visit returns false. Shards that are created or deleted
// meanwhile may or may not be visited.
func (s *Store) Each(visit func(Stat) bool) {
	for i := range s.table.Size() {
		r := s.table.Row(shardtable.Slot(i))
		if r.State != 0 && !visit(s.stat(shardtable.Slot(i), &r)) {
			return
		}
	}
}

func (s *Store) stat(i shardtable.Slot, r *shardtable.Row) Stat {
	st := Stat{
		Ref: r.Ref(), Volume: r.Volume, Epoch: r.Epoch, Fence: r.Fence, Geometry: r.Geometry, Length: r.LengthBytes(),
		Stored: int64(r.Stored) * layout.BlockSize, Stripes: r.Stripes, State: State(r.State), Map: r.Flags&format.FlagMap != 0,
	}
	if r.State == format.ShardFinalized {
		st.Length = layout.ShardOffset(r.End) * layout.BlockSize
	}
	if sh := s.table.PinActive(i, st.Ref); sh != nil {
		defer s.table.Unpin(sh)
		sh.Mu.Lock()
		defer sh.Mu.Unlock()
		for j := range sh.Entries {
			if e := &sh.Entries[j]; e.State == shardtable.Logged {
				st.Stored += int64(e.Unit)
				st.Stripes++
			}
		}
	}
	return st
}

// Usage returns the device's space usage. Free is the file system's free space, less the unwritten part
// of shard reservations and the reserve. It is therefore correct even if other files fill the disk.
// The files of deleted shards count as free, because a new shard gets their space when it needs it.
func (s *Store) Usage() Usage {
	before := s.table.Account()
	disk, err := s.data.Usage()
	after := s.table.Account()
	u := Usage{Stored: uint64(after.Stored), Reserved: uint64(after.Charged), Shards: uint64(after.Shards)}
	if err != nil {
		return u
	}
	disk.Free += uint64(s.deleted.Bytes())
	u.Total = disk.Total
	u.Other = uint64(max(0, int64(disk.Total-min(disk.Free, disk.Total))-after.Stored-(after.Removed-before.Removed)))
	u.Free = uint64(max(0, before.Free(disk.Free, after)-int64(layout.ForData.Kept(disk.Total))))
	return u
}

// reserve charges n bytes, or returns NoSpace. purpose determines how much of the device must stay free.
// It frees files of deleted shards as needed to make room.
func (s *Store) reserve(n int64, purpose layout.Purpose) error {
	for {
		allFreed := s.deleted.Empty()
		err := s.reserveFree(n, purpose)
		if allFreed || errs.KindOf(err) != errs.NoSpace {
			return err
		}
		s.deleted.FreeOldest()
	}
}

// reserveFree is like reserve, but uses only the space that is already free.
func (s *Store) reserveFree(n int64, purpose layout.Purpose) error {
	before := s.table.Account()
	disk, err := s.data.Usage()
	if err != nil {
		return err
	}
	return s.table.Reserve(n, before, disk.Free, purpose.Kept(disk.Total))
}
