package sim

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"strake/chunkd/rebuild"
	"strake/chunkd/sched"
	"strake/chunkd/scrub"
	"strake/chunkd/store"
	"strake/client/simclient"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task/fiber"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// A chunk server's background work: rebuilds, which are rebuild.Work on a fiber,
// and scrubs.

// rebuildShard asks a server to rebuild a shard.
type rebuildShard struct {
	request *pb.RebuildShard
	cancel  context.CancelFunc // cancels the work; nil until it begins
}

// end cancels the work when the server learns that the call has ended.
func (q *rebuildShard) end() {
	if q.cancel != nil {
		q.cancel()
	}
}

const (
	sourceCall  = 3 * time.Second
	scrubEvery  = 6 * time.Second
	scrubShards = 4 // shards per scrub pass
)

// rebuild rebuilds a shard, and calls done when it has finished.
func (c *chunkServer) rebuild(q *rebuildShard, done func(*pb.RebuiltShard, error)) {
	r := q.request
	key := layout.ShardKey{Segment: layout.SegmentID(r.Target.Shard.Segment), Shard: layout.ShardIndex(r.Target.Shard.Shard)}
	if layout.DeviceID(r.Target.Shard.Device) != c.device {
		done(nil, errs.New(errs.NotHere, "", "device %d is not on this server", r.Target.Shard.Device))
		return
	}
	if c.busy[key] {
		done(nil, errs.New(errs.Busy, "", "another task works on shard %v", key))
		return
	}
	c.busy[key] = true
	c.s.crashDuringRebuild(r)
	rt := c.rt
	rt.Go(func() {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		q.cancel = cancel
		w := rebuild.Work{Device: &rebuild.Device{ID: c.device, Store: powerCutStore{c.store, c, rt}, Sched: immediateScheduler{}, Logger: c.s.mismatchLog()}, Coders: &c.s.bench.coders,
			Remote: remote{c, rt, key}, Pace: func(ctx context.Context, _ int64) error { return ctx.Err() }, Together: oneByOne}
		out := w.Rebuild(ctx, r)
		if rt.Alive() {
			delete(c.busy, key)
			ref := frame.ShardRef{ShardKey: key, Generation: layout.Generation(r.Target.Shard.Generation)}
			if out.MissingBlocks > 0 {
				c.s.incomplete[shardCopy{ref, c.device}] = true
			}
			if out.Result.Kind == uint32(errs.OK) {
				delete(c.s.incomplete, shardCopy{ref, c.device})
				c.s.checkRebuilt(c, ref)
				c.deliverDelayedRead(key)
			}
			c.s.Note("rebuilt", uint64(c.number), uint64(key.Segment)<<8|uint64(key.Shard), uint64(r.Target.Shard.Generation), uint64(out.Result.Kind))
			done(out, nil)
		}
	})
}

func oneByOne(list []func()) {
	for _, f := range list {
		f()
	}
}

// remote reads other servers' shards for a fiber. An address is a server's number.
type remote struct {
	c      *chunkServer
	rt     *fiber.Runtime
	making layout.ShardKey
}

func (r remote) call(addr string, request any) (reply *simclient.ChunkReply, err error) {
	number, err := strconv.Atoi(addr)
	if err != nil {
		return nil, err
	}
	source := r.c.s.chunks[number]
	incarnation := source.Incarnation
	ctx, cancel := r.rt.WithTimeout(context.Background(), sourceCall)
	defer cancel()
	var got *simclient.ChunkReply
	var failure error
	if r.rt.Await(ctx, func(done func()) {
		r.c.s.call(&r.c.Process, source, request, func(r *simclient.ChunkReply, err error) { got, failure = r, err; done() })
	}) != nil {
		failure = errs.New(errs.Unavailable, "", "server %s does not answer", addr)
	}
	reply, err = got, failure
	if err != nil && source.Incarnation != incarnation {
		r.c.s.crashedIn[r.making] = "a source"
	}
	return reply, err
}

// Read implements rebuild.Remote.
func (r remote) Read(_ context.Context, addr string, ref frame.ShardRef, ranges []frame.ReadRange, buf []byte) error {
	reply, err := r.call(addr, &simclient.Read{Ref: ref, Ranges: ranges, Bare: true, Sums: true})
	if err == nil && copy(buf, reply.Bytes) != len(buf) {
		err = errs.New(errs.Unavailable, "", "a payload of %d bytes, want %d", len(reply.Bytes), len(buf))
	}
	if err != nil || !reply.Sums {
		return err
	}
	sums, _, err := blocksum.DecodeReply(reply.Meta, len(buf), true)
	for i := 0; err == nil && i < len(buf)/layout.BlockSize; i++ {
		sums.At(i).SpoilUnwritten(buf[i*layout.BlockSize:][:layout.BlockSize])
	}
	return err
}

// List implements rebuild.Remote.
func (r remote) List(_ context.Context, addr string, ref frame.ShardRef, from layout.Seq) ([]byte, layout.Seq, error) {
	reply, err := r.call(addr, &simclient.List{Ref: ref, From: from, Most: 1 << 20})
	if err != nil {
		return nil, 0, err
	}
	return reply.Bytes, reply.Next, nil
}

// powerCutStore wraps a store for a fiber, so that its calls can trigger an armed power cut.
type powerCutStore struct {
	*store.Store
	c  *chunkServer
	rt *fiber.Runtime
}

func (s powerCutStore) under(call func() error) error {
	s.c.waitHang(s.rt)
	if !s.rt.Alive() {
		return errs.New(errs.Canceled, "", "the server is no more")
	}
	err := s.c.withPowerCut(true, call)
	s.c.noteDeviceFailure()
	if s.c.cut != nil && s.c.cut.left != nil {
		s.c.s.Rare("a power cut in the middle of a rebuild")
		s.c.endIncarnation(s.c.cut.left)
		return errs.New(errs.Canceled, "", "the power was cut")
	}
	return err
}

func (s powerCutStore) Create(spec store.ShardSpec) error {
	return s.under(func() error { return s.Store.Create(spec) })
}

func (s powerCutStore) Delete(ref frame.ShardRef) error {
	err := s.under(func() error { return s.Store.Delete(ref) })
	s.c.s.Note("superseded", uint64(s.c.number), uint64(ref.Segment)<<8|uint64(ref.Shard), uint64(ref.Generation), uint64(errs.KindOf(err)))
	s.c.s.Rare("an older generation made way for a rebuild")
	s.c.s.checkReplacedCopy(s.c, ref)
	return err
}

func (s powerCutStore) Discard(ref frame.ShardRef) error {
	return s.under(func() error { return s.Store.Discard(ref) })
}

func (s powerCutStore) Fill(ref frame.ShardRef, units []store.Unit, turns store.Turns) error {
	return s.under(func() error { return s.Store.Fill(ref, units, turns) })
}

func (s powerCutStore) Record(ref frame.ShardRef, units []store.Unit) error {
	return s.under(func() error { return s.Store.Record(ref, units) })
}

func (s powerCutStore) Mend(ref frame.ShardRef, last layout.Seq, seal stripe.ShardSeal) error {
	return s.under(func() error { return s.Store.Mend(ref, last, seal) })
}

// immediateScheduler is a scheduler under which all work runs immediately.
type immediateScheduler struct{ sched.Scheduler }

func (immediateScheduler) Do(_ context.Context, _ sched.Tag, fn func()) error { fn(); return nil }
func (immediateScheduler) Quantum(bool) int                                   { return sched.Quantum }

// scrub periodically verifies a few shards, and reports the corrupt ones.
func (c *chunkServer) scrub(at int) {
	c.After(scrubEvery, func() {
		list := c.scrubbed()
		for n := 0; n < scrubShards && c.canMaintain() && len(list) > 0; n++ {
			at = (at + 1) % len(list)
			c.scrubOne(list[at])
		}
		c.scrub(at)
	})
}

// scrubbed lists the shards that a scrub reads, in order.
func (c *chunkServer) scrubbed() (list []frame.ShardRef) {
	c.store.Each(func(st store.Stat) bool {
		if scrub.Scrubbed(st) && !c.busy[st.Ref.ShardKey] {
			list = append(list, st.Ref)
		}
		return true
	})
	slices.SortFunc(list, func(a, b frame.ShardRef) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Generation, b.Generation))
	})
	return list
}

// scrubOne verifies a shard, and returns 1 if it is corrupt and 0 otherwise.
func (c *chunkServer) scrubOne(ref frame.ShardRef) int {
	_, _, err := rebuild.Verify(&rebuild.Device{Store: c.store}, ref, func(at layout.ShardOffset, buf []byte) error {
		_, err := c.store.Read(ref, []frame.ReadRange{{Offset: at, Length: uint32(len(buf))}}, buf)
		return err
	})
	if kind := errs.KindOf(err); err == nil || c.failing || kind == errs.NotHere || kind == errs.StaleGeneration {
		return 0
	}
	c.s.Note("scrub finds", uint64(c.number), uint64(ref.Segment)<<8|uint64(ref.Shard))
	c.s.Rare("a scrub found a bad shard")
	if g, ok := c.s.meta.view().Segment(ref.Segment); ok && g.Unsealed() {
		c.s.Rare("a scrub found a bad shard of an unsealed segment")
	}
	if !c.s.Corrupted[c.device] && !c.s.incomplete[shardCopy{ref, c.device}] {
		c.s.Fail("P3: server %d, whose medium is sound, has a bad shard %v: %v", c.id, ref.ShardKey, err)
	}
	c.ask(&pb.ReportShardsRequest{Reports: []*pb.ShardReport{badShard(ref, c.device, errs.Corrupt)}}, func(any, error) {})
	return 1
}
