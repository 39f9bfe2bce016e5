package janitor

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/chunkd/format"
	"strake/chunkd/sched"
	"strake/chunkd/store"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/spare"
	"strake/internal/vfs"
	"strake/internal/yield"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// Store is what the janitor needs of a device's store; *store.Store is one.
type Store interface {
	Superblock() format.Superblock
	Create(spec store.ShardSpec) error
	Fill(ref frame.ShardRef, units []store.Unit, turns store.Turns) error
	Record(ref frame.ShardRef, units []store.Unit) error
	Mend(ref frame.ShardRef, last layout.Seq, seal stripe.ShardSeal) error
	Delete(ref frame.ShardRef) error
	Discard(ref frame.ShardRef) error
	ReadDirect(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte) (int, error)
	List(ref frame.ShardRef, from layout.Seq, most int) (headers []byte, count int, next layout.Seq, err error)
	Stat(ref frame.ShardRef) (store.Stat, error)
	Each(visit func(store.Stat) bool)
	CheckFile(ref frame.ShardRef) error
	Reopen(ref frame.ShardRef) error
	CheckDirectory()
	MoveLog()
	Err() error
}

var _ Store = (*store.Store)(nil)

// Device is one device that the janitor looks after.
type Device struct {
	ID    layout.DeviceID
	Store Store
	Sched sched.Scheduler
	Dir   vfs.FS // its directory, for the scrub's cursor and findings; nil: none are kept

	tenant layout.TenantID // whose turns it takes; 0: the default tenant's
}

// Meta calls the metadata leader; *rpc.Meta is one.
type Meta interface {
	Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error
}

// Config is what a janitor works with; zero fields take the defaults.
type Config struct {
	Cell    layout.CellID
	Server  layout.ServerID
	Devices []Device
	Meta    Meta
	Dial    func(ctx context.Context, addr string) (net.Conn, error) // to data planes
	// Made and Gone are told of shards that came to a device or left it.
	Made, Gone func(ref frame.ShardRef, device layout.DeviceID)

	RebuildRate int64          // ceiling of rebuilds, bytes written a second; 0: none
	ScrubRate   int64          // of scrubs that are asked for, bytes read a second of each device, or what the cycle needs if that is more; 0: 64 MiB
	ScrubCycle  time.Duration  // in which a device is read once; 0: a week; negative: never
	SweepEvery  time.Duration  // how often leftovers are looked for; 0: an hour
	Yield       *yield.Yielder // the server's; may be nil
	Logger      *slog.Logger
}

const (
	DefaultScrubRate  = 64 << 20           // bytes a second of each device
	DefaultScrubCycle = 7 * 24 * time.Hour // in which each device is read once

	defaultSweep = time.Hour
)

func (c *Config) defaults() {
	if c.ScrubRate == 0 {
		c.ScrubRate = DefaultScrubRate
	}
	if c.ScrubCycle == 0 {
		c.ScrubCycle = DefaultScrubCycle
	}
	if c.SweepEvery == 0 {
		c.SweepEvery = defaultSweep
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	for _, tell := range []*func(frame.ShardRef, layout.DeviceID){&c.Made, &c.Gone} {
		if *tell == nil {
			*tell = func(frame.ShardRef, layout.DeviceID) {}
		}
	}
}

// Janitor is a running janitor. Safe for concurrent use.
type Janitor struct {
	cfg     Config
	log     *slog.Logger
	sources *pool
	coders  erasure.Set
	slabs   spare.Bytes
	rebuilt pace
	stagger stagger
	scrubs  []*scrub

	restored atomic.Uint64 // the last restore that it was told of
	askAgain atomic.Bool   // the last sweep found leftovers that a rebuild may need
	hurry    chan struct{} // to the sweeps: that has changed

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	done   sync.WaitGroup // goroutines and calls

	mu     sync.Mutex
	closed bool                         // guarded by mu
	busy   map[layout.ShardKey]struct{} // guarded by mu: what a task works on
}

// New starts a janitor. Close it.
func New(cfg Config) *Janitor {
	cfg.defaults()
	j := &Janitor{cfg: cfg, log: cfg.Logger, sources: newPool(cfg.Dial, cfg.Cell), busy: map[layout.ShardKey]struct{}{}, hurry: make(chan struct{}, 1)}
	j.ctx, j.cancel = context.WithCancel(context.Background())
	j.sources.yield = cfg.Yield
	j.rebuilt.set(cfg.RebuildRate)
	for _, d := range cfg.Devices {
		s := newScrub(j, d)
		j.scrubs = append(j.scrubs, s)
		j.done.Go(s.run)
	}
	j.done.Go(j.sweeps)
	return j
}

// Close ends all work and waits for it.
func (j *Janitor) Close() {
	j.mu.Lock()
	j.closed = true
	j.mu.Unlock()
	j.cancel()
	j.done.Wait()
	j.sources.close()
}

// begin claims a shard for a task; end gives it back. Errors: Busy, Closed.
func (j *Janitor) begin(key layout.ShardKey) (end func(), err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return nil, errs.New(errs.Closed, "", "the server is shutting down")
	}
	if _, taken := j.busy[key]; taken {
		return nil, errs.New(errs.Busy, "", "another task is working on shard %v", key)
	}
	j.busy[key] = struct{}{}
	j.done.Add(1)
	return func() {
		j.mu.Lock()
		delete(j.busy, key)
		j.mu.Unlock()
		j.done.Done()
	}, nil
}

// A rebuild looks so often, so far apart, whether its shard has come free.
const (
	claimTries = 20
	claimPause = 50 * time.Millisecond
)

// beginSoon is begin for who may follow on the heels of a task that was recalled, and is
// still ending.
func (j *Janitor) beginSoon(ctx context.Context, key layout.ShardKey) (end func(), err error) {
	for range claimTries {
		if end, err = j.begin(key); errs.KindOf(err) != errs.Busy || pause(ctx, claimPause) != nil {
			break
		}
	}
	return end, err
}

// device gives a device by its id. Error: NotHere.
func (j *Janitor) device(id layout.DeviceID) (*Device, error) {
	for i := range j.cfg.Devices {
		if d := &j.cfg.Devices[i]; d.ID == id {
			return d, d.Store.Err()
		}
	}
	return nil, errs.New(errs.NotHere, "", "device %d is not on this server", id)
}

// read fills buf from a shard, each quantum in a turn of its own, so that others
// get theirs in between. While quanta are short its halves are read side by side: else
// the device would be idle from the end of one quantum to the begin of the next.
func (d *Device) read(ctx context.Context, ref frame.ShardRef, at layout.ShardOffset, buf []byte) error {
	quantum := d.Sched.Quantum(false)
	if quantum == sched.Quantum || len(buf) <= quantum {
		return d.readQuanta(ctx, ref, at, buf, false)
	}
	half := (len(buf)/quantum + 1) / 2 * quantum
	var second errgroup.Group
	second.Go(func() error { return d.readQuanta(ctx, ref, at+layout.ShardOffset(half), buf[half:], true) })
	return cmp.Or(d.readQuanta(ctx, ref, at, buf[:half], false), second.Wait())
}

// readQuanta reads one quantum after the other; part tells that another piece stands
// for the operation.
func (d *Device) readQuanta(ctx context.Context, ref frame.ShardRef, at layout.ShardOffset, buf []byte, part bool) (err error) {
	var one [1]frame.ReadRange
	work := func() { _, err = d.Store.ReadDirect(ref, one[:], buf[:one[0].Length]) }
	for ; len(buf) > 0 && err == nil; part = true {
		tag := d.background(false, min(len(buf), d.Sched.Quantum(false)))
		tag.Part, one[0] = part, frame.ReadRange{Offset: at, Length: uint32(tag.Bytes)}
		if refused := d.Sched.Do(ctx, tag, work); refused != nil {
			return refused
		}
		at, buf = at+layout.ShardOffset(tag.Bytes), buf[tag.Bytes:]
	}
	return err
}

// fillTurns are a device's, as the store sees them, for the bytes of one Fill: one
// piece after the other.
type fillTurns struct {
	dev  *Device
	do   func(tag sched.Tag, work func()) error // waits as long as the task lasts
	part bool
}

func (d *Device) turns(ctx context.Context) *fillTurns {
	return &fillTurns{dev: d, do: func(tag sched.Tag, work func()) error { return d.Sched.Do(ctx, tag, work) }}
}

// Piece implements store.Turns.
func (t *fillTurns) Piece() int { return t.dev.Sched.Quantum(true) }

// Turn implements store.Turns.
func (t *fillTurns) Turn(n int, work func() error) (err error) {
	tag := t.dev.background(true, n)
	tag.Part, t.part = t.part, true
	if bad := t.do(tag, func() { err = work() }); bad != nil {
		return bad
	}
	return err
}

// Wait implements store.Turns: nothing is under way.
func (t *fillTurns) Wait() error { return nil }

func (d *Device) background(write bool, n int) sched.Tag {
	return sched.Tag{Class: layout.ClassBackground, Tenant: cmp.Or(d.tenant, layout.DefaultTenantID), Write: write, Upkeep: true, Bytes: n}
}
