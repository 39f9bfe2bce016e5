package sim

import (
	"cmp"
	"slices"
	"time"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// Faults of media: they come to at most m servers of a seed.

// damagedChunk gives a server whose medium may be damaged, nil when none is up.
func (s *Sim) damagedChunk() *chunkServer {
	var list []*chunkServer
	for _, c := range s.chunks {
		if c.damaged && c.up && c.serving {
			list = append(list, c)
		}
	}
	if len(list) == 0 {
		return nil
	}
	return list[s.rand.IntN(len(list))]
}

type shardFile struct {
	path  string
	size  int64
	pages []int64 // offsets of those that hold more than zeros
}

// shardFile chooses the data file of one of steadyShards.
func (s *Sim) shardFile(c *chunkServer, want store.State) shardFile {
	list := s.steadyShards(c, want)
	if len(list) == 0 {
		return shardFile{}
	}
	ref := list[s.rand.IntN(len(list))].Ref
	return c.shardPath(ref.ShardKey, ref.Generation)
}

// steadyShards lists a server's shards in a state (0: any) whose bytes and records
// don't depend on the pace of the store's background work.
func (s *Sim) steadyShards(c *chunkServer, want store.State) (list []store.Stat) {
	c.store.Each(func(st store.Stat) bool {
		if (st.State == store.StateFinalized || s.stores.mode == modeData) && (want == 0 || st.State == want) {
			list = append(list, st)
		}
		return true
	})
	slices.SortFunc(list, func(a, b store.Stat) int {
		return cmp.Or(cmp.Compare(a.Ref.Segment, b.Ref.Segment), cmp.Compare(a.Ref.Shard, b.Ref.Shard))
	})
	return list
}

// shardPath is a shard's data file.
func (c *chunkServer) shardPath(key layout.ShardKey, generation layout.Generation) (f shardFile) {
	f.path = "shards/" + format.ShardFileName(key, generation)
	file, err := c.disk.data.OpenRead(f.path)
	if err != nil {
		return f
	}
	defer file.Close()
	for page := vfs.AlignedBytes(vfsPage); ; f.size += vfsPage {
		if n, _ := file.ReadAt(page, f.size); n < vfsPage {
			return f
		}
		if [vfsPage]byte(page) != [vfsPage]byte{} {
			f.pages = append(f.pages, f.size)
		}
	}
}

// anyPage chooses a page of a file that has some. Most of an open shard is holes, so
// it is one that stores something; at times any, since padding is zeros too.
func (s *Sim) anyPage(f shardFile) int64 {
	if len(f.pages) == 0 || s.chance(100) {
		return s.rand.Int64N(f.size/vfsPage) * vfsPage
	}
	return f.pages[s.rand.IntN(len(f.pages))]
}

// faultRot flips bits in a data file of a server whose medium may rot.
func (s *Sim) faultRot() {
	c := s.damagedChunk()
	if c == nil {
		return
	}
	for range 1 + s.rand.IntN(6) {
		s.flip(c, s.shardFile(c, 0))
	}
}

func (s *Sim) flip(c *chunkServer, f shardFile) {
	if f.size > 0 && c.disk.data.FlipBit(f.path, s.anyPage(f)+s.rand.Int64N(vfsPage), uint(s.rand.IntN(8))) == nil {
		s.hurt[c.device] = true
		s.note("rot", uint64(c.number))
		s.rare("a bit rots")
	}
}

// faultBadWrite makes a medium lose or misdirect its next write.
func (s *Sim) faultBadWrite() {
	c := s.damagedChunk()
	if c == nil || s.stores.mode != modeData {
		return
	}
	f := s.shardFile(c, 0)
	if f.path == "" {
		return
	}
	if s.chance(500) || f.size < vfsPage {
		_ = c.disk.data.LoseNextWrite(f.path)
	} else {
		_ = c.disk.data.MisdirectNextWrite(f.path, s.anyPage(f))
	}
	s.hurt[c.device] = true
	s.note("bad write", uint64(c.number))
	s.rare("a write lost or misdirected")
}

const vfsPage = 4096

// faultLoss takes a server away for ever.
func (s *Sim) faultLoss() {
	c := s.damagedChunk()
	if c == nil {
		return
	}
	s.note("server lost for ever", uint64(c.number))
	s.rare("a server lost for ever")
	c.crash()
	c.lost = true
}

// faultRotAndDeath flips bits in what is being written, and takes the writers away:
// what rots then is recovered.
func (s *Sim) faultRotAndDeath() {
	c := s.damagedChunk()
	if c == nil || s.stores.mode != modeData {
		return
	}
	for range 4 {
		s.flip(c, s.shardFile(c, store.StateOpen))
	}
	s.killClients()
}

// killClients takes all clients away for a while: what they wrote is recovered.
func (s *Sim) killClients() {
	for _, p := range s.clients {
		p.kill()
		s.after(s.between(10*time.Millisecond, 2*time.Second), p.start)
	}
}
