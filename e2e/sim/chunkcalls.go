package sim

import (
	"encoding/binary"

	"strake/chunkd/store"
	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

func kindOf(request any) des.Kind {
	switch request.(type) {
	case *simclient.Append:
		return des.KindAppend
	case *simclient.Read, *simclient.List:
		return des.KindRead
	case *simclient.Sync:
		return des.KindSync
	}
	return des.KindControl
}

// handle executes one call to completion.
func (c *chunkServer) handle(request any) (*simclient.ChunkReply, error) {
	r := &simclient.ChunkReply{Incarnation: c.store.Incarnation()}
	err := c.store.Err()
	if _, each := request.(*pb.FenceRequest); err != nil && !each {
		return r, err
	}
	err = nil
	switch q := request.(type) {
	case *simclient.Append:
		r.Generation, err = q.Ref.Generation, c.append(q)
	case *simclient.Sync:
		err = c.sync(q)
	case *simclient.Read:
		err = c.read(q, r)
	case *simclient.List:
		r.Bytes, _, r.Next, err = c.store.List(q.Ref, q.From, q.Most)
	case *pb.FenceRequest:
		for _, shard := range q.Shards {
			r.Fenced = append(r.Fenced, c.fence(shard, layout.Epoch(q.Epoch)))
		}
	default:
		r.Other, err = c.control(request)
	}
	if errs.KindOf(err) == errs.StaleGeneration {
		c.s.Rare("a stale generation refused")
	}
	if err == nil && c.s.moved {
		c.checkGeneration(request)
	}
	return r, err
}

// append stores a unit; a durable one is synced before the answer, as the server does.
func (c *chunkServer) append(q *simclient.Append) error {
	h, _, err := stripe.Decode(q.Header)
	if err != nil {
		c.s.Fail("a client appends an invalid header to shard %v: %v", q.Ref.ShardKey, err)
		return err
	}
	err = c.store.Append(store.Append{Ref: q.Ref, Epoch: q.Epoch, Header: q.Header, Payload: q.Payload, Digest: q.Digest})
	if err == nil && q.Durable {
		err = c.withPowerCut(true, func() error { return c.store.Sync(q.Epoch, c.store.Incarnation(), []frame.ShardRef{q.Ref}) })
	}
	if err == nil {
		c.s.Accepted("an append", q.Ref.ShardKey, q.Epoch)
	}
	c.s.Note("append", uint64(c.number), uint64(q.Ref.Segment)<<8|uint64(q.Ref.Shard), uint64(h.Seq), uint64(errs.KindOf(err)))
	return err
}

func (c *chunkServer) sync(q *simclient.Sync) error {
	if q.Device != c.device {
		return errs.New(errs.NotHere, "sync", "device %d is not on this server", q.Device)
	}
	err := c.withPowerCut(len(q.Shards) == 1, func() error { return c.store.Sync(q.Epoch, q.Incarnation, q.Shards) })
	for _, ref := range q.Shards {
		if err == nil {
			c.s.Accepted("a sync", ref.ShardKey, q.Epoch)
		}
	}
	c.s.Note("sync", uint64(c.number), uint64(q.Epoch), uint64(len(q.Shards)), uint64(errs.KindOf(err)))
	return err
}

func (c *chunkServer) read(q *simclient.Read, r *simclient.ChunkReply) error {
	switch {
	case q.Recovery:
		if err := c.store.CheckRecovery(q.Ref, q.Epoch); err != nil {
			return err
		}
		c.s.Accepted("a recovery's read", q.Ref.ShardKey, q.Epoch)
	case q.Epoch != 0:
		if err := c.store.CheckReader(q.Ref, q.Epoch); err != nil {
			return err
		}
	}
	body := frame.ReadBody{Shard: q.Ref, Ranges: q.Ranges}
	r.Bytes, r.Generation = make([]byte, body.Bytes()), q.Ref.Generation
	if _, err := c.store.Read(q.Ref, q.Ranges, r.Bytes); err != nil {
		return err
	}
	var source store.Source
	defer source.Close()
	err := c.store.OpenSource(&source, q.Ref, q.Ranges, !q.Bare && !q.Headers)
	if err == nil && q.Headers {
		r.Meta, err = c.headers(q)
	}
	r.Sums = q.Sums && len(source.Sums) > 0
	if r.Sums {
		r.Meta = blocksum.AppendReply(r.Meta, source.Sums, source.Revision)
		return err
	}
	for _, v := range source.CRCs {
		r.Meta = binary.LittleEndian.AppendUint32(r.Meta, v)
	}
	return err
}

func (c *chunkServer) headers(q *simclient.Read) ([]byte, error) {
	list, err := c.store.Headers(q.Ref, q.Ranges)
	if err != nil {
		return nil, err
	}
	meta := binary.LittleEndian.AppendUint32(nil, uint32(len(list)))
	for _, h := range list {
		meta = append(meta, h...)
	}
	if len(meta) > frame.MaxMeta {
		return nil, errs.New(errs.TooLarge, "read", "%d bytes of headers", len(meta))
	}
	return meta, nil
}

// fence fences one shard and returns its reply.
func (c *chunkServer) fence(shard *pb.ShardRef, e layout.Epoch) *pb.FenceReply {
	ref := frame.ShardRef{ShardKey: keyOf(shard), Generation: layout.Generation(shard.Generation)}
	if layout.DeviceID(shard.Device) != c.device {
		return &pb.FenceReply{Shard: shard, Done: true, Kind: uint32(errs.NotHere), Wiped: true, Message: "the device is not on this server"}
	}
	var list []store.Fenced
	err := c.withPowerCut(true, func() (err error) {
		list, err = c.store.Fence(ref, e)
		return err
	})
	c.s.Note("fence", uint64(c.number), uint64(ref.Segment)<<8|uint64(ref.Shard), uint64(e), uint64(len(list)))
	if err != nil {
		return &pb.FenceReply{Shard: shard, Done: true, Kind: uint32(errs.KindOf(err)), Message: err.Error()}
	}
	if c.cut == nil || c.cut.left == nil {
		c.s.Fenced(ref.ShardKey, e)
	}
	if len(list) == 0 {
		c.s.Rare("a fence on a shard that was never written")
	}
	r := &pb.FenceReply{Shard: shard, Done: true}
	for _, f := range list {
		if f.Err != nil {
			c.s.Rare("a fenced shard can't tell of a stripe")
		}
		r.Stripes = append(r.Stripes, &pb.FencedStripe{Seq: uint64(f.Seq), Header: f.Header, Kind: uint32(errs.KindOf(f.Err))})
	}
	return r
}

// job runs work in a new client of the server's process, under a session of its own.
func (c *chunkServer) job(o simclient.Options, work func(*simclient.Client) error, done func(error)) {
	j := c.s.newClient(&c.Process, o)
	c.janitors = append(c.janitors, j)
	j.Go(func() {
		err := j.Open()
		if err == nil {
			err = work(j)
			_ = j.Close() // work has closed its volume
		}
		done(err)
	})
}

// recover runs a janitor that recovers a volume, and calls done when it has finished.
func (c *chunkServer) recover(v layout.VolumeID, done func(error)) {
	c.job(simclient.Options{Owner: layout.RecoveryOwner(c.String())}, func(j *simclient.Client) error {
		err := j.Recover(v)
		c.s.Note("janitor", uint64(c.number), uint64(v), uint64(errs.KindOf(err)))
		return err
	}, done)
}

// clean runs a janitor that cleans a volume, and calls done when it has finished.
func (c *chunkServer) clean(v layout.VolumeID, done func(error)) {
	c.job(simclient.Options{Owner: c.String() + "'s janitor", Janitor: true, Clean: c.s.features.cleaning()}, func(j *simclient.Client) error {
		err := j.CleanVolume(v)
		c.s.Note("janitor cleaned", uint64(c.number), uint64(v), uint64(errs.KindOf(err)))
		switch errs.KindOf(err) {
		case errs.OK:
			c.s.Rare("a volume cleaned by a janitor")
		case errs.LeaseLost, errs.StaleEpoch:
			c.s.Rare("a janitor that cleans gave way")
		}
		return err
	}, done)
}

// checkGeneration checks that a shard which answered has the generation that was asked for.
func (c *chunkServer) checkGeneration(request any) {
	var ref frame.ShardRef
	switch q := request.(type) {
	case *simclient.Read:
		ref = q.Ref
	case *simclient.Append:
		ref = q.Ref
	case *simclient.List:
		ref = q.Ref
	default:
		return
	}
	if st, err := c.store.Stat(ref); err == nil && st.Ref != ref {
		c.s.Fail("P3: server %d answers for shard %v of generation %d with generation %d", c.id, ref.ShardKey, ref.Generation, st.Ref.Generation)
	}
}
