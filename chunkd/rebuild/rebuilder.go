package rebuild

import (
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/bufpool"
	"strake/internal/cpuyield"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network/rdma"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
)

// Config configures a Rebuilder.
type Config struct {
	Cell    layout.CellID
	Devices []Device
	Dial    func(ctx context.Context, addr string) (net.Conn, error) // connects to other servers' data addresses
	RDMA    *rdma.Host                                               // for those connections; may be nil
	Made    func(ref frame.ShardRef, device layout.DeviceID)         // is called for each new shard; may be nil
	Rate    int64                                                    // limit for non-urgent rebuilds, in bytes written per second; 0 means no limit
	Yield   *cpuyield.Yielder                                        // shared with the server; may be nil
}

// Rebuilder runs the rebuilds that the metadata leader requests, and keeps two tasks from
// working on the same shard. Safe for concurrent use.
type Rebuilder struct {
	cfg     Config
	peers   *peers
	coders  erasure.Set
	slabs   bufpool.Bytes
	limiter Limiter
	stagger stagger

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	done   sync.WaitGroup // counts claims

	mu     sync.Mutex
	closed bool                         // guarded by mu
	busy   map[layout.ShardKey]struct{} // claimed shards; guarded by mu
}

// New returns a Rebuilder. The caller must close it.
func New(cfg Config) *Rebuilder {
	rb := &Rebuilder{cfg: cfg, peers: newPeers(cfg), busy: map[layout.ShardKey]struct{}{}}
	rb.ctx, rb.cancel = context.WithCancel(context.Background())
	rb.limiter.SetRate(cfg.Rate)
	return rb
}

// Close cancels rebuilds and waits until all claims are released.
func (rb *Rebuilder) Close() {
	rb.mu.Lock()
	rb.closed = true
	rb.mu.Unlock()
	rb.cancel()
	rb.done.Wait()
	rb.peers.pool.Close()
}

// Claim reserves a shard for one task until end is called. Errors: Busy, Closed.
func (rb *Rebuilder) Claim(key layout.ShardKey) (end func(), err error) {
	rb.mu.Lock()
	defer rb.mu.Unlock()
	if rb.closed {
		return nil, errs.New(errs.Closed, "", "the server is shutting down")
	}
	if _, taken := rb.busy[key]; taken {
		return nil, errs.New(errs.Busy, "", "another task is working on shard %v", key)
	}
	rb.busy[key] = struct{}{}
	rb.done.Add(1)
	return func() {
		rb.mu.Lock()
		delete(rb.busy, key)
		rb.mu.Unlock()
		rb.done.Done()
	}, nil
}

// A rebuild tries to claim its shard up to claimTries times, claimPause apart.
const (
	claimTries = 20
	claimPause = 50 * time.Millisecond
)

// claimWithRetry retries Claim briefly, because a canceled rebuild of the shard may still be ending.
func (rb *Rebuilder) claimWithRetry(ctx context.Context, key layout.ShardKey) (end func(), err error) {
	for range claimTries {
		end, err = rb.Claim(key)
		if errs.KindOf(err) != errs.Busy {
			break
		}
		if canceled := task.Real.Sleep(ctx, claimPause); canceled != nil {
			break
		}
	}
	return end, err
}

// device returns a device by its id. Error: NotHere.
func (rb *Rebuilder) device(id layout.DeviceID) (*Device, error) {
	for i := range rb.cfg.Devices {
		if d := &rb.cfg.Devices[i]; d.ID == id {
			return d, d.Store.Err()
		}
	}
	return nil, errs.New(errs.NotHere, "", "device %d is not on this server", id)
}

// maxShardsPerCall bounds the shards of one call.
const maxShardsPerCall = 64

// RebuildShards implements pb.ChunkServer.
func (rb *Rebuilder) RebuildShards(ctx context.Context, req *pb.RebuildShardsRequest) (*pb.RebuildShardsReply, error) {
	if len(req.Shards) > maxShardsPerCall {
		return nil, errs.New(errs.TooLarge, "rebuild", "%d shards in one call, at most %d are allowed", len(req.Shards), maxShardsPerCall)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(rb.ctx, cancel)()
	reply := &pb.RebuildShardsReply{Results: make([]*pb.RebuiltShard, len(req.Shards))}
	var group errgroup.Group
	for i, r := range req.Shards {
		group.Go(func() error { reply.Results[i] = rb.rebuild(ctx, r); return nil })
	}
	group.Wait()
	return reply, nil
}

// rebuild rebuilds one shard, unless another task holds it.
func (rb *Rebuilder) rebuild(ctx context.Context, r *pb.RebuildShard) *pb.RebuiltShard {
	refused := func(err error) *pb.RebuiltShard {
		return &pb.RebuiltShard{Result: &pb.ShardResult{Shard: r.GetTarget().GetShard(), Kind: uint32(errs.KindOf(err)), Message: err.Error()}}
	}
	b, err := jobOf(r)
	if err != nil {
		return refused(err)
	}
	if !b.urgent && rb.cfg.Yield.Asked() {
		if err := task.Real.Sleep(ctx, rb.stagger.delay(time.Now())); err != nil {
			return refused(err)
		}
	}
	end, err := rb.claimWithRetry(ctx, b.spec.Key)
	if err != nil {
		return refused(err)
	}
	defer end()
	dev, err := rb.device(b.device)
	if err != nil {
		return refused(err)
	}
	out := rb.Work(dev, b.urgent).Rebuild(ctx, r)
	if (out.Result.Kind == uint32(errs.OK) || out.MissingBlocks > 0) && !b.inPlace && rb.cfg.Made != nil {
		rb.cfg.Made(b.ref(), b.device)
	}
	return out
}

// Work returns the dependencies of a rebuild on d. Urgent rebuilds use a flow of their own, at
// the target's device and at the sources'.
func (rb *Rebuilder) Work(d *Device, urgent bool) Work {
	from := remote{peers: rb.peers, log: d.Logger}
	if urgent {
		own := *d
		own.tenant, from.tenant = layout.UrgentTenantID, layout.UrgentTenantID
		d = &own
	}
	return Work{Device: d, Coders: &rb.coders, Slabs: &rb.slabs, Yield: rb.cfg.Yield, Remote: from, Pace: rb.limiter.Wait, Together: runConcurrently}
}

func runConcurrently(list []func()) {
	var wait sync.WaitGroup
	for _, f := range list {
		wait.Go(f)
	}
	wait.Wait()
}
