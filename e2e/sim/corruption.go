package sim

import (
	"cmp"
	"slices"
	"time"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/e2e/sim/disk"
)

// Media faults affect at most m servers of a seed.

// damagedChunk returns a server whose medium may be damaged, or nil if none is up.
func (s *Sim) damagedChunk() *chunkServer {
	var list []*chunkServer
	for _, c := range s.chunks {
		if c.damaged && c.Up && c.serving {
			list = append(list, c)
		}
	}
	if len(list) == 0 {
		return nil
	}
	return list[s.Rand.IntN(len(list))]
}

// shardFile chooses the data file of one of steadyShards.
func (s *Sim) shardFile(c *chunkServer, want store.State) disk.ShardFile {
	list := s.steadyShards(c, want)
	if len(list) == 0 {
		return disk.ShardFile{}
	}
	ref := list[s.Rand.IntN(len(list))].Ref
	return c.disk.ShardFile(ref.ShardKey, ref.Generation)
}

// steadyShards lists a server's shards in a state (0 means any) whose bytes and records
// don't depend on the pace of the store's background work.
func (s *Sim) steadyShards(c *chunkServer, want store.State) (list []store.Stat) {
	c.store.Each(func(st store.Stat) bool {
		if (st.State == store.StateFinalized || s.stores.Mode == disk.ModeData) && (want == 0 || st.State == want) {
			list = append(list, st)
		}
		return true
	})
	slices.SortFunc(list, func(a, b store.Stat) int {
		return cmp.Or(cmp.Compare(a.Ref.Segment, b.Ref.Segment), cmp.Compare(a.Ref.Shard, b.Ref.Shard))
	})
	return list
}

// faultRot flips bits in a data file of a server whose medium may be damaged.
func (s *Sim) faultRot() {
	c := s.damagedChunk()
	if c == nil {
		return
	}
	for range 1 + s.Rand.IntN(6) {
		s.flip(c, s.shardFile(c, 0))
	}
}

func (s *Sim) flip(c *chunkServer, f disk.ShardFile) {
	if f.Size > 0 && c.disk.Data.FlipBit(f.Path, f.RandomPage(s.Rand)+s.Rand.Int64N(disk.PageSize), uint(s.Rand.IntN(8))) == nil {
		s.Corrupted[c.device] = true
		s.Note("rot", uint64(c.number))
		s.Rare("a bit rots")
	}
}

// faultBadWrite makes a medium lose or misdirect its next write.
func (s *Sim) faultBadWrite() {
	c := s.damagedChunk()
	if c == nil || s.stores.Mode != disk.ModeData {
		return
	}
	f := s.shardFile(c, 0)
	if f.Path == "" {
		return
	}
	if s.Chance(500) || f.Size < disk.PageSize {
		_ = c.disk.Data.LoseNextWrite(f.Path)
	} else {
		_ = c.disk.Data.MisdirectNextWrite(f.Path, f.RandomPage(s.Rand))
	}
	s.Corrupted[c.device] = true
	s.Note("bad write", uint64(c.number))
	s.Rare("a write lost or misdirected")
}

// faultLoss destroys a server permanently.
func (s *Sim) faultLoss() {
	c := s.damagedChunk()
	if c == nil {
		return
	}
	s.Note("server lost for ever", uint64(c.number))
	s.Rare("a server lost for ever")
	c.crash()
	c.lost = true
}

// faultRotAndDeath flips bits in open shards and kills the writers, so that recovery meets the corruption.
func (s *Sim) faultRotAndDeath() {
	c := s.damagedChunk()
	if c == nil || s.stores.Mode != disk.ModeData {
		return
	}
	for range 4 {
		s.flip(c, s.shardFile(c, store.StateOpen))
	}
	s.killClients()
}

// killClients kills all clients and restarts them later, so that their writes must be recovered.
func (s *Sim) killClients() {
	for _, p := range s.clients {
		p.Kill()
		s.After(s.Between(10*time.Millisecond, 2*time.Second), p.Start)
	}
}

// faultLogRot flips bits in durable records of an append log.
func (s *Sim) faultLogRot() {
	c := s.damagedChunk()
	if c == nil || c.failing || s.stores.Mode == disk.ModeData {
		return
	}
	super := c.store.Superblock()
	c.crash()
	s.restartLater(c)
	list, err := c.disk.CorruptibleRecords(&super)
	if err != nil {
		s.Fail("log of server %d: %v", c.id, err)
	}
	if len(list) == 0 {
		return
	}
	for range 1 + s.Rand.IntN(3) {
		s.flipLogged(c, &list[s.Rand.IntN(len(list))])
	}
	if s.Chance(500) {
		s.killClients()
	}
}

// flipLogged corrupts either a record's body or its head. Without the head, the store cannot know which shard
// the record belongs to.
func (s *Sim) flipLogged(c *chunkServer, r *disk.LogRecord) {
	at, what := format.LogHeadLen+s.Rand.Int64N(int64(r.Header+r.Payload)), "a log record's body rots"
	if s.Chance(300) {
		at, what = s.Rand.Int64N(format.LogHeadLen), "a log record's head rots"
	}
	if err := c.disk.Data.FlipBit(r.Path, r.Offset+at, uint(s.Rand.IntN(8))); err != nil {
		s.Fail("log of server %d: %v", c.id, err)
	}
	s.Corrupted[c.device] = true
	s.Note(what, uint64(c.number), uint64(r.Key.Segment), uint64(r.Seq))
	s.Rare(what)
}

// faultIndexRot flips bits in an index's stripe records. It leaves Pebble's files alone, because their layout
// depends on Pebble's background work.
func (s *Sim) faultIndexRot() {
	c := s.damagedChunk()
	if c == nil || s.stores.Pebble {
		return
	}
	list := s.steadyShards(c, 0)
	if len(list) == 0 {
		return
	}
	c.crash()
	s.restartLater(c)
	for range 1 + s.Rand.IntN(6) {
		key := list[s.Rand.IntN(len(list))].Ref.ShardKey
		from, to := format.AppendShardKey(nil, format.KindStripe, key), format.AppendKeysEnd(nil, format.KindStripe, key)
		if c.disk.Ordered.FlipBit(from, to, c.drawPCG()) {
			s.Corrupted[c.device] = true
			s.Note("index rots", uint64(c.number), uint64(key.Segment))
			s.Rare("a stripe's record rots in the index")
		}
	}
	if s.Chance(500) {
		s.killClients()
	}
}
