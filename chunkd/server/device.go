package server

import (
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/chunkd/server/admission"
	"strake/chunkd/store"
	"strake/internal/cpuyield"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// Device is one device that a server serves.
type Device struct {
	ID     layout.DeviceID
	Path   string // for display
	Store  Store
	Sched  sched.Scheduler // nil means a QoS, or a FIFO under Config.FIFO, with defaults
	Engine *vfs.Engine     // for its reads; nil means one of vfs.EngineAuto

	QueueDepth int // the most requests that Sched keeps in flight at the drive; 0 means its default
	DataFiles  int // how many data files requests may keep open; 0 means any number
}

// device holds a Device and the server's state for it.
type device struct {
	Device
	sources  sourceStore                 // Store, if it implements sourceStore
	hit      func(sched.Tag) sched.State // like Sched.State; a QoS also counts a cache hit
	engine   func() readEngine
	plug     plug
	memory   *admission.Memory
	lookups  admission.Workers[*request]
	writes   latencyEstimate // decides whether appends run inline or through the append queue
	lastRead atomic.Int64    // time of a recent foreground read, in ns since made
	made     time.Time
	yield    *cpuyield.Yielder // the server's
}

func newDevice(d Device, y *cpuyield.Yielder) *device {
	sources, _ := d.Store.(sourceStore)
	engine := sync.OnceValue(func() readEngine {
		if d.Engine == nil {
			d.Engine, _ = vfs.NewEngine(vfs.EngineAuto) // this kind never fails
		}
		return d.Engine
	})
	hit := d.Sched.State
	if q, ok := d.Sched.(*sched.QoS); ok {
		hit = q.Hit
	}
	return &device{Device: d, sources: sources, hit: hit, engine: engine, made: time.Now(), yield: y,
		lookups: admission.Workers[*request]{Do: (*request).lookUp}}
}

// readingFor is how long a device counts as being read after a foreground read.
const readingFor = time.Second

// noteRead records a foreground read. It updates lastRead only occasionally, as all connections share it.
func (d *device) noteRead(now time.Time) {
	at, last := now.Sub(d.made), time.Duration(d.lastRead.Load())
	if last == 0 || at-last > readingFor/8 {
		d.lastRead.Store(int64(at))
	}
}

// reading reports whether the device had a foreground read within readingFor.
func (d *device) reading(now time.Time) bool {
	last := d.lastRead.Load()
	return last != 0 && now.Sub(d.made)-time.Duration(last) < readingFor
}

// inlineWrite is how long a connection's other requests may be held up by an append that is stored
// inline. A hop to another goroutine costs some ten microseconds.
const inlineWrite = time.Millisecond

// latencyEstimate is a moving average of I/O time, in ns per 64 KiB. Sizes are rounded up.
type latencyEstimate struct{ ns atomic.Int64 }

const estimateUnit = 64 << 10

func steps(n int) int64 { return max(1, int64(n+estimateUnit-1)/estimateUnit) }

// estimate returns the expected duration of an I/O of n bytes.
func (p *latencyEstimate) estimate(n int) time.Duration { return time.Duration(p.ns.Load() * steps(n)) }

// observe adds a sample. Concurrent calls may lose an update, which is harmless.
func (p *latencyEstimate) observe(n int, took time.Duration) {
	old := p.ns.Load()
	p.ns.Store(old + (int64(took)/steps(n)-old)/8)
}

// err returns an Unavailable error if the device has failed, and nil otherwise.
func (d *device) err() error {
	select {
	case <-d.Store.Failed():
		return errs.New(errs.Unavailable, "", "device %d at %s has failed: %v", d.ID, d.Path, d.Store.Err()).
			WithHint("use the other shards; replace the device")
	default:
		return nil
	}
}

// devices maps shards to devices. With several devices it keeps an index, updated on creation and deletion.
type devices struct {
	all []*device

	mu    sync.RWMutex
	where map[frame.ShardRef]*device // guarded by mu; nil with one device
}

func newDevices(list []Device, fifo bool, y *cpuyield.Yielder) *devices {
	ds := &devices{}
	for _, d := range list {
		switch {
		case d.Sched != nil:
		case fifo:
			d.Sched = sched.NewFIFO(0, 0)
		default:
			d.Sched = sched.NewQoS(mclock.Options{})
		}
		ds.all = append(ds.all, newDevice(d, y))
	}
	if len(ds.all) < 2 {
		return ds
	}
	ds.where = map[frame.ShardRef]*device{}
	for _, d := range ds.all {
		d.Store.Each(func(s store.Stat) bool {
			if ds.where[s.Ref] == nil || s.State == store.StateFinalized { // another device may hold an unfinished rebuild
				ds.where[s.Ref] = d
			}
			return true
		})
	}
	return ds
}

// find returns the device that has a shard. Failing that, it returns a device with another generation of the
// shard, or else the first device. That device's store then reports the appropriate error.
func (ds *devices) find(ref frame.ShardRef) (*device, error) {
	if len(ds.all) == 0 {
		return nil, errs.New(errs.NotHere, "", "the server has no device")
	}
	d := ds.all[0]
	if ds.where != nil {
		ds.mu.RLock()
		at, ok := ds.where[ref]
		ds.mu.RUnlock()
		if ok {
			d = at
		} else {
			d = ds.nearest(ref)
		}
	}
	return d, d.err()
}

// nearest searches the stores for a shard that is not in the index. The shard may still exist: the index
// records only one device per shard, and a second device may have had a copy too.
func (ds *devices) nearest(ref frame.ShardRef) *device {
	near := ds.all[0]
	for _, d := range ds.all {
		switch _, err := d.Store.Stat(ref); errs.KindOf(err) {
		case errs.OK:
			return d
		case errs.StaleGeneration:
			near = d
		}
	}
	return near
}

// restraint returns the greatest Restraint that any device reports for r's flow.
func (ds *devices) restraint(r *request) (most mclock.Restraint) {
	for _, d := range ds.all {
		most = max(most, d.Sched.State(r.tag(false, 0)).Restraint)
	}
	if ds.isContended(r.flow()) {
		return max(most, mclock.Throttled)
	}
	return most
}

// byID returns the device with the given ID, or nil if it is not on this server.
func (ds *devices) byID(id layout.DeviceID) *device {
	for _, d := range ds.all {
		if d.ID == id {
			return d
		}
	}
	return nil
}

// created and deleted update the index. A shard that is moving may be on two devices, in two generations.
func (ds *devices) created(ref frame.ShardRef, d *device) {
	if ds.where != nil {
		ds.mu.Lock()
		ds.where[ref] = d
		ds.mu.Unlock()
	}
}

func (ds *devices) deleted(ref frame.ShardRef, d *device) {
	if ds.where != nil {
		ds.mu.Lock()
		if ds.where[ref] == d {
			delete(ds.where, ref)
		}
		ds.mu.Unlock()
	}
}
