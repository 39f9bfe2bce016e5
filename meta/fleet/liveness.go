package fleet

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/placement"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Forever is what Silence returns for a server that has sent no heartbeat in this term.
const Forever = time.Duration(1<<63 - 1)

// Liveness tracks the heartbeats of one term. A server counts as up only once this leader has heard from it, because
// its registered address may be out of date. It counts as down after a timeout without heartbeats, which runs from the
// start of the term. Until either happens, the server is awaited. A server that reports its own stop is down at once.
type Liveness struct {
	rt      task.Runtime
	timeout time.Duration
	short   [len(layout.Tiers)]Summary[bool] // see ShortOfSpace

	mu         sync.Mutex
	begun      time.Time                         // guarded by mu: when the term began
	arrivals   uint64                            // guarded by mu: see Arrivals
	lastHeard  map[layout.ServerID]time.Time     // guarded by mu: in this term
	stoppedAt  map[layout.ServerID]time.Time     // guarded by mu: servers that stopped and have not returned
	stats      map[layout.DeviceID]DeviceStats   // guarded by mu: from the last heartbeat
	refused    map[layout.DeviceID]refusal       // guarded by mu: older incarnations that still send heartbeats
	transports map[layout.ServerID]*pb.Transport // guarded by mu: from the last heartbeat; never changed
	levels     map[layout.ServerID]Levels        // guarded by mu: from the last registration or heartbeat
	pauses     pauses                            // guarded by mu
}

// DeviceStats is what a heartbeat reported about a device.
type DeviceStats struct {
	state.DeviceUpdate
	Other uint64 // bytes on the disk that are neither stored nor reserved

	FileSystem *pb.FileSystem // nil means unknown
	Fault      string         // why it is down, or cannot create shards
	Unhashed   uint64         // shards without block hashes
}

// StatsIn converts the devices of a heartbeat.
func StatsIn(devices []*pb.Device) ([]DeviceStats, error) {
	list := make([]DeviceStats, 0, len(devices))
	for _, d := range devices {
		st, err := wire.StateIn(d.GetState())
		if err != nil {
			return nil, err
		}
		list = append(list, DeviceStats{DeviceUpdate: state.DeviceUpdate{
			Device: layout.DeviceID(d.GetId()), Total: d.GetTotalBytes(), Used: d.GetUsedBytes(), Reserved: d.GetReservedBytes(), State: st,
		}, Other: d.GetOtherBytes(), FileSystem: d.GetFileSystem(), Fault: wire.Bounded(d.GetFault()), Unhashed: d.GetShardsWithoutHashes()})
	}
	return list, nil
}

// Usage returns the device's space as placement counts it.
func (d *DeviceStats) Usage() placement.Figures {
	return placement.Figures{Used: d.Used, Reserved: d.Reserved, Other: d.Other}
}

// refusal is the time and the reason of a failure.
type refusal struct {
	at   time.Time
	text string
}

// NewLiveness returns a Liveness that considers a server down once it has sent no heartbeat for the given
// timeout.
func NewLiveness(rt task.Runtime, timeout time.Duration) *Liveness {
	l := &Liveness{rt: rt, timeout: timeout}
	l.Begin()
	return l
}

// Begin starts a term.
func (l *Liveness) Begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.begun = l.rt.Now()
	l.lastHeard, l.stats, l.refused = map[layout.ServerID]time.Time{}, map[layout.DeviceID]DeviceStats{}, map[layout.DeviceID]refusal{}
	l.stoppedAt = map[layout.ServerID]time.Time{}
	l.transports = map[layout.ServerID]*pb.Transport{}
	l.pauses = pauses{byServer: map[layout.ServerID]serverPauses{}}
	l.levels = map[layout.ServerID]Levels{}
}

// Report records that a server is alive, along with its devices' statistics.
func (l *Liveness) Report(id layout.ServerID, devices []DeviceStats) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at, stopped := l.stoppedAt[id]; stopped && l.rt.Now().Sub(at) < l.timeout {
		return // This heartbeat was in flight when the server stopped.
	}
	delete(l.stoppedAt, id)
	now := l.rt.Now()
	if last, heard := l.lastHeard[id]; !heard {
		l.arrivals++
	} else if now.Sub(last) > l.timeout/3 { // The gap is longer than the heartbeat interval.
		l.pauses.add(id, len(l.lastHeard), now)
	}
	l.lastHeard[id] = now
	for _, d := range devices {
		l.stats[d.Device] = d
	}
}

// Stopped records that a server has reported its own stop.
func (l *Liveness) Stopped(id layout.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.rt.Now()
	l.lastHeard[id], l.stoppedAt[id] = now, now
}

// Restarted records that a server has registered, so that its earlier stop and pauses no longer count.
func (l *Liveness) Restarted(id layout.ServerID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.stoppedAt, id)
	delete(l.pauses.byServer, id)
}

// Pausing reports whether a server's heartbeats have lately stopped repeatedly, unlike those of the others.
func (l *Liveness) Pausing(id layout.ServerID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.pauses.pausing(id, l.rt.Now())
}

// SetTransport records what a heartbeat says about a server's connections.
func (l *Liveness) SetTransport(id layout.ServerID, t *pb.Transport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.transports[id] = t
}

// Transport returns what SetTransport last recorded for a server, or nil.
func (l *Liveness) Transport(id layout.ServerID) *pb.Transport {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.transports[id]
}

// Arrivals returns how many times a server has reported for the first time in a term.
func (l *Liveness) Arrivals() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.arrivals
}

// Forget drops statistics that are older than their server's registration.
func (l *Liveness) Forget(devices []layout.DeviceID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range devices {
		delete(l.stats, id)
	}
}

// Silence returns the time since a server last reported, or Forever.
func (l *Liveness) Silence(id layout.ServerID) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, ok := l.lastHeard[id]
	if !ok {
		return Forever
	}
	return l.rt.Now().Sub(at)
}

// Up reports whether a server has reported recently, and has not stopped since.
func (l *Liveness) Up(id layout.ServerID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, heard := l.lastHeard[id]
	_, stopped := l.stoppedAt[id]
	return heard && !stopped && l.rt.Now().Sub(at) < l.timeout
}

// newsPoll is the polling interval of AwaitNews.
const newsPoll = 20 * time.Millisecond

// AwaitNews waits until each of the servers has reported since the call began, or is no longer up.
func (l *Liveness) AwaitNews(ctx context.Context, servers []layout.ServerID) error {
	began := l.rt.Now()
	for _, id := range servers {
		for l.Up(id) && l.Silence(id) >= l.rt.Now().Sub(began) {
			if err := l.rt.Sleep(ctx, newsPoll); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaited reports whether a server has not reported in this term, and its timeout has not yet expired.
func (l *Liveness) awaited(id layout.ServerID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, heard := l.lastHeard[id]
	return !heard && l.rt.Now().Sub(l.begun) < l.timeout
}

// Present reports whether a server is up or awaited.
func (l *Liveness) Present(id layout.ServerID) bool { return l.Up(id) || l.awaited(id) }

// Refuse records that an older incarnation of a device was refused, and reports whether that is new.
func (l *Liveness) Refuse(id layout.DeviceID, text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	old, known := l.refused[id]
	l.refused[id] = refusal{l.rt.Now(), text}
	return !known || old.text != text
}

// Refusal returns why an older incarnation of a device was refused recently, or "".
func (l *Liveness) Refusal(id layout.DeviceID) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	r, ok := l.refused[id]
	if !ok || l.rt.Now().Sub(r.at) > refusalTTL {
		return ""
	}
	return r.text
}

// refusalTTL is how long the refusal of an older incarnation is reported.
const refusalTTL = time.Minute

// Stats returns a device's newest statistics.
func (l *Liveness) Stats(id layout.DeviceID) (DeviceStats, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	d, ok := l.stats[id]
	return d, ok
}

// Charge adds a new shard to a device's statistics, until its next heartbeat.
func (l *Liveness) Charge(id layout.DeviceID, bytes uint64) {
	l.adjust(id, func(d *DeviceStats) { d.Reserved += bytes })
}

// Free subtracts freed space from a device's statistics, until its next heartbeat. If the last heartbeat already
// reflected the change, the free space is overestimated, and the chunk server refuses shards that do not fit.
func (l *Liveness) Free(id layout.DeviceID, bytes uint64) {
	l.adjust(id, func(d *DeviceStats) {
		reserved := min(d.Reserved, bytes) // only their sum matters
		d.Reserved, d.Used = d.Reserved-reserved, d.Used-min(d.Used, bytes-reserved)
	})
}

func (l *Liveness) adjust(id layout.DeviceID, change func(*DeviceStats)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d, ok := l.stats[id]; ok {
		change(&d)
		l.stats[id] = d
	}
}

// Usage returns a device's newest usage, for placement.Of.
func (l *Liveness) Usage(id layout.DeviceID) (placement.Figures, bool) {
	stats, ok := l.Stats(id)
	return stats.Usage(), ok
}

// ShortOfSpace reports whether less than a sixth of a tier's space is free, counting the
// reserve as free. Garbage collection is urgent then. The result is cached, because every writer asks every
// few seconds.
func (l *Liveness) ShortOfSpace(view *state.View, tier layout.Tier) bool {
	return l.short[tier].Get(view, l.rt.Now(), func() bool {
		var total, free uint64
		cluster := placement.Of(view, l.Up, l.Usage).In(tier)
		for i := range cluster.Devices {
			total, free = total+cluster.Devices[i].Total, free+cluster.Devices[i].Free()
		}
		return free < total/6
	})
}

// Changed lists the devices whose state differs from their record, or whose usage differs by a
// twentieth of the device. A device is slow if the leader says so, whatever its server reports.
func (l *Liveness) Changed(view *state.View, slow func(*state.Device) (bool, string), most int) []state.DeviceUpdate {
	var list []state.DeviceUpdate
	for d := range view.AllDevices() {
		stats, ok := l.Stats(d.ID)
		if !ok || d.State == state.DeviceDead {
			continue
		}
		if bad, _ := slow(&d); bad && stats.State == state.DeviceUp {
			stats.State = state.DeviceLimping
		}
		far := func(a, b uint64) bool { return max(a, b)-min(a, b) > d.Total/20 }
		if d.Reports(stats.State) != d.State || stats.Total != d.Total || far(stats.Used, d.Used) || far(stats.Reserved, d.Reserved) {
			list = append(list, stats.DeviceUpdate)
		}
		if len(list) == most {
			break
		}
	}
	return list
}

// awaitPoll is how often Await checks again.
const awaitPoll = 25 * time.Millisecond

// Await calls lacks with the newest state until it returns false, no server is awaited any
// more, or ctx ends.
func (l *Liveness) Await(ctx context.Context, newest func() *state.View, lacks func(*state.View) bool) {
	awaited := func(srv state.Server) bool { return srv.Up && l.awaited(srv.ID) }
	for {
		arrivals := l.Arrivals()
		view := newest()
		done := !lacks(view) || !slices.ContainsFunc(view.Servers(), awaited)
		if l.Arrivals() != arrivals { // The view may have the old address of a server that now counts as up.
			continue
		}
		if done || l.rt.Sleep(ctx, awaitPoll) != nil {
			return
		}
	}
}

// AwaitReadable waits until each segment has k shards on servers that are not awaited, and returns the
// state at that moment. Waiting is necessary because the registered addresses may be stale after a restart
// of the whole cell.
func (l *Liveness) AwaitReadable(ctx context.Context, newest func() *state.View, segments func(*state.View) []state.Segment) *state.View {
	var view *state.View
	l.Await(ctx, newest, func(v *state.View) bool {
		view = v
		for _, seg := range segments(v) {
			awaited := 0
			for _, p := range seg.Placements {
				if d, _ := v.Device(p.Device); l.awaited(d.Server) {
					awaited++
				}
			}
			if awaited > int(seg.Geometry.M) {
				return true
			}
		}
		return false
	})
	return view
}
