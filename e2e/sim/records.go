package sim

import (
	"strake/chunkd/format"
	"strake/internal/vfs"
)

// Rot in a store's own records: its append log and its index. A store that runs has
// them in memory, so the rot comes with a power cut. Like all faults of media it comes
// to at most m servers of a seed.

// faultLogRot flips bits in durable records of an append log.
func (s *Sim) faultLogRot() {
	c := s.damagedChunk()
	if c == nil || c.failing || s.stores.mode == modeData {
		return
	}
	super := c.store.Superblock()
	c.crash()
	s.restartLater(c)
	list, err := c.disk.mayRot(&super)
	if err != nil {
		s.fail("log of server %d: %v", c.id, err)
	}
	if len(list) == 0 {
		return
	}
	for range 1 + s.rand.IntN(3) {
		s.flipLogged(c, &list[s.rand.IntN(len(list))])
	}
	if s.chance(500) {
		s.killClients()
	}
}

// flipLogged damages a record's head, without which nobody knows whose it was, or what
// follows it.
func (s *Sim) flipLogged(c *chunkServer, r *logRecord) {
	at, what := format.LogHeadLen+s.rand.Int64N(int64(r.Header+r.Payload)), "a log record's body rots"
	if s.chance(300) {
		at, what = s.rand.Int64N(format.LogHeadLen), "a log record's head rots"
	}
	if err := c.disk.data.FlipBit(r.path, r.at+at, uint(s.rand.IntN(8))); err != nil {
		s.fail("log of server %d: %v", c.id, err)
	}
	s.hurt[c.device] = true
	s.note(what, uint64(c.number), uint64(r.Key.Segment), uint64(r.Seq))
	s.rare(what)
}

// logRecord is a record of an append log, and where it stands.
type logRecord struct {
	format.LogHead
	path string
	at   int64
}

// mayRot lists the records of the log file that was written last: whether the others
// are still needed depends on the mover's pace. It leaves out the last batch, whose rot
// a store takes for a torn write (its known limit).
func (d *disk) mayRot(super *format.Superblock) (list []logRecord, err error) {
	names, err := d.data.List(logDir)
	if err != nil {
		return nil, err
	}
	var last format.LogHead
	for _, name := range names {
		in, err := d.logged(logDir+"/"+name, super)
		if err != nil {
			return nil, err
		}
		if n := len(in); n > 0 && in[n-1].LSN > last.LSN {
			list, last = in, in[n-1].LogHead
		}
	}
	for len(list) > 0 && list[len(list)-1].LSN >= last.First {
		list = list[:len(list)-1]
	}
	return list, nil
}

// logged lists what a store's life wrote to a log file since it last began at its start.
func (d *disk) logged(path string, super *format.Superblock) (list []logRecord, err error) {
	file, err := d.data.OpenRead(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	b := vfs.AlignedBytes(int(size))
	if n, err := file.ReadAt(b, 0); n < len(b) {
		return nil, err
	}
	for at := int64(0); at < size; at += format.LogStep {
		head, ok := format.DecodeLogHead(b[at:], &super.LogKey)
		if ok && head.Incarnation == super.Incarnation && (len(list) == 0 || head.LSN > list[len(list)-1].LSN) {
			list = append(list, logRecord{head, path, at})
		}
	}
	return list, nil
}

// faultIndexRot flips bits in the records that an index has of stripes. Pebble's files
// are left alone: what stands where in them depends on its background work.
func (s *Sim) faultIndexRot() {
	c := s.damagedChunk()
	if c == nil || s.stores.pebble {
		return
	}
	list := s.steadyShards(c, 0)
	if len(list) == 0 {
		return
	}
	c.crash()
	s.restartLater(c)
	for range 1 + s.rand.IntN(6) {
		key := list[s.rand.IntN(len(list))].Ref.ShardKey
		from, to := format.AppendShardKey(nil, format.KindStripe, key), format.AppendKeysEnd(nil, format.KindStripe, key)
		if c.disk.ordered.FlipBit(from, to, c.drawPCG()) {
			s.hurt[c.device] = true
			s.note("index rots", uint64(c.number), uint64(key.Segment))
			s.rare("a stripe's record rots in the index")
		}
	}
	if s.chance(500) {
		s.killClients()
	}
}
