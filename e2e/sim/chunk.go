package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"strake/chunkd/store"
	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/e2e/sim/disk"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task/fiber"
	"strake/internal/vfs/faultfs"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// chunkServer is one chunk server with one device.
type chunkServer struct {
	rack string // zone/rack; empty in most seeds
	des.Process
	s         *Sim
	number    int
	id        layout.ServerID
	device    layout.DeviceID
	disk      *disk.Disk
	store     *store.Store
	serving   bool // registered in this incarnation
	leader    int  // the metadata server that answered last
	heardBack bool // the last heartbeat was answered

	busyUntil    time.Duration // the device is busy until then
	slowness     time.Duration // added to each call
	damaged      bool          // its medium may be corrupted; true for at most m devices
	lost         bool          // the server is permanently gone
	failing      bool          // the disk fails its calls, or is about to
	failed       bool          // the store has reported that failure
	hang         hang
	cut          *powerCut      // armed, and waiting for a call to interrupt
	calls        []*pendingCall // in flight to this incarnation
	janitors     []*simclient.Client
	names        *nameServer                         // nil means none
	rt           *fiber.Runtime                      // runs the rebuilds
	busy         map[layout.ShardKey]bool            // shards that a task works on
	delayedReads map[layout.ShardKey]*simclient.Read // reads that are delayed in the network; kept across incarnations
}

// powerCut cuts the power in the middle of a call.
type powerCut struct {
	skip  int        // matching disk operations to let through first
	fails bool       // the disk fails instead, and the power stays
	left  *disk.Disk // the disk after the cut, once it has happened
}

func (c *chunkServer) String() string { return fmt.Sprintf("server %d", c.id) }

// start opens the store and registers.
func (c *chunkServer) start() {
	if c.Up || c.lost {
		return
	}
	st, err := c.s.stores.Open(c.disk, c.Now, c.s.mismatchLog())
	if err != nil {
		c.s.Fail("server %d can't open its device: %v", c.id, err)
		return
	}
	c.store, c.Up, c.serving = st, true, false
	c.rt, c.busy = fiber.New(&c.Process, &c.s.bench.pool), map[layout.ShardKey]bool{}
	c.s.Note("server starts", uint64(c.number), uint64(st.Incarnation()))
	c.register()
	c.sweep()
	c.scrub(0)
}

// crash cuts the power. Part of the unsynced data survives.
func (c *chunkServer) crash() {
	if !c.Up {
		return
	}
	keep := [...]int{0, 10, 50, 100}[c.s.Rand.IntN(4)]
	c.endIncarnation(c.disk.AfterPowerCut(c.drawPCG(), keep))
	c.s.Note("server crashes", uint64(c.number), uint64(keep))
}

func (c *chunkServer) drawPCG() *rand.Rand {
	return rand.New(rand.NewPCG(c.s.Rand.Uint64(), c.s.Rand.Uint64()))
}

// endIncarnation ends this incarnation. The argument is the disk with which the next incarnation starts.
func (c *chunkServer) endIncarnation(left *disk.Disk) {
	if !c.s.stores.Pebble {
		c.disk.Data.Cut() // Close need not write, because this disk is discarded
	}
	_ = c.store.Close()
	c.store, c.disk, c.cut = nil, left, nil
	c.End()
	c.serving, c.busyUntil = false, 0
	c.failing, c.failed, c.hang = false, false, hang{}
	c.s.net.Restarted(c.Node)
	for _, j := range c.janitors {
		j.Kill()
	}
	c.janitors, c.names = nil, nil
	c.rt.Kill()
	calls := c.calls
	c.calls = nil
	for _, f := range calls {
		f.reset()
	}
}

// pendingCall is one call in flight to a chunk server.
type pendingCall struct {
	s        *Sim
	from     *des.Process
	to       *chunkServer
	over     bool
	answered func(*simclient.ChunkReply, error)
}

// reset notifies the caller that the connection broke, unless the network loses the message.
func (f *pendingCall) reset() {
	f.s.net.Send(f.to.Node, f.from.Node, des.KindControl, true, func() { f.finish(nil, errs.New(errs.Unavailable, "", "%v: connection refused", f.to)) })
}

// finish delivers the reply to the caller at most once, and only if the caller is still alive.
func (f *pendingCall) finish(r *simclient.ChunkReply, err error) {
	if !f.over {
		f.over = true
		f.answered(r, err)
	}
}

// call sends a request from a process to a chunk server.
func (s *Sim) call(from *des.Process, to *chunkServer, request any, done func(*simclient.ChunkReply, error)) {
	incarnation := from.Incarnation
	f := &pendingCall{s: s, from: from, to: to, answered: func(r *simclient.ChunkReply, err error) {
		if from.Incarnation == incarnation {
			from.Do(func() { done(r, err) })
		}
	}}
	k := kindOf(request)
	s.net.Send(from.Node, to.Node, k, false, func() {
		if !to.Up || !to.serving {
			f.reset()
			return
		}
		switch q := request.(type) {
		case *filespb.StartNameServerRequest:
			to.Do(func() { to.answer(f, k, &simclient.ChunkReply{}, to.startNameServer(q)) })
			return
		case *filespb.Request:
			to.calls = append(to.live(), f)
			to.Do(func() { to.callNameServer(q, func(r *simclient.ChunkReply, err error) { to.answer(f, k, r, err) }) })
			return
		case *simclient.Ping, *pb.ChunkStatusRequest: // these do not wait for the device
			to.Do(func() { to.answer(f, k, &simclient.ChunkReply{}, nil) })
			return
		}
		to.calls = append(to.live(), f)
		to.Do(func() { to.serve(request, f, k) })
	})
	s.After(time.Millisecond, func() { // a server that is down refuses the connection at once
		if !to.Up && !s.net.Blocked[[2]des.Node{from.Node, to.Node}] {
			f.reset()
		}
	})
}

// live returns the server's calls, and drops the finished ones once there are many.
func (c *chunkServer) live() []*pendingCall {
	if len(c.calls) < 64 {
		return c.calls
	}
	kept := c.calls[:0]
	for _, f := range c.calls {
		if !f.over {
			kept = append(kept, f)
		}
	}
	return kept
}

// serve executes a call when the device is free, and sends the reply.
func (c *chunkServer) serve(request any, f *pendingCall, k des.Kind) {
	incarnation := c.Incarnation
	start := max(c.busyUntil, c.Loop.Now)
	c.busyUntil = start + c.cost(request) + c.slowness
	c.Loop.After(c.busyUntil-c.Loop.Now, func() {
		if c.Incarnation != incarnation {
			return
		}
		c.Do(func() {
			switch q := request.(type) {
			case *pb.RecoverVolumeRequest:
				c.recover(layout.VolumeID(q.Volume), func(err error) { c.answer(f, k, &simclient.ChunkReply{}, err) })
				return
			case *pb.CleanVolumeRequest:
				c.clean(layout.VolumeID(q.Volume), func(err error) { c.answer(f, k, &simclient.ChunkReply{}, err) })
				return
			case *rebuildShard:
				c.rebuild(q, func(r *pb.RebuiltShard, err error) {
					c.answer(f, k, &simclient.ChunkReply{Other: &pb.RebuildShardsReply{Results: []*pb.RebuiltShard{r}}}, err)
				})
				return
			}
			c.onDisk(request, f, k)
		})
	})
}

// onDisk executes a call that involves the disk, and sends the reply.
func (c *chunkServer) onDisk(request any, f *pendingCall, k des.Kind) {
	if c.hang.until > c.Loop.Now && !c.hang.caught {
		c.s.Rare("a call met a disk that hangs")
		c.afterHang(func() { c.onDisk(request, f, k) })
		return
	}
	c.hang.caught = false
	c.delayRead(request)
	r, err := c.handle(request)
	if c.cut != nil && c.cut.left != nil {
		c.s.Note("power cut in a call", uint64(c.number))
		c.s.Rare("a power cut in the middle of a call")
		c.endIncarnation(c.cut.left)
		return
	}
	c.noteDeviceFailure()
	c.afterHang(func() { c.answer(f, k, r, err) })
}

func (c *chunkServer) answer(f *pendingCall, k des.Kind, r *simclient.ChunkReply, err error) {
	c.s.net.Send(c.Node, f.from.Node, k, true, func() { f.finish(r, err) })
}

func (c *chunkServer) cost(request any) time.Duration {
	switch request.(type) {
	case *simclient.Sync, *pb.FenceRequest, *pb.FinalizeRequest, *pb.CreateShardsRequest:
		return 150 * time.Microsecond
	}
	return 15 * time.Microsecond
}

// arm arranges for a power cut during the next call that writes to the log or, if there is no log, to a
// single data file.
func (c *chunkServer) arm() {
	if c.Up && c.cut == nil {
		c.cut = &powerCut{skip: c.s.Rand.IntN(2)}
	}
}

// withPowerCut runs a call, and triggers the power cut during it if one is armed.
func (c *chunkServer) withPowerCut(single bool, call func() error) error {
	cut := c.cut
	if cut == nil || c.s.stores.Mode == disk.ModeData && !single {
		return call()
	}
	prefix := disk.LogDir + "/"
	if c.s.stores.Mode == disk.ModeData {
		prefix = "shards/"
	}
	keep, rng := [...]int{0, 10, 50, 100}[c.s.Rand.IntN(4)], c.drawPCG()
	c.disk.Fault.Hook(func(op faultfs.Op) error {
		if strings.HasPrefix(op.Path, prefix) && (op.Kind == faultfs.OpWrite || op.Kind == faultfs.OpSync) {
			cut.skip--
			if cut.skip < 0 && cut.left == nil {
				if cut.fails {
					c.cut = nil
					return c.fail()
				}
				cut.left = c.disk.AfterPowerCut(rng, keep)
			}
		}
		return nil
	})
	defer c.disk.Fault.Hook(nil)
	return call()
}
