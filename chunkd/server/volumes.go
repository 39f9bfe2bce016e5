package server

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/sched/mclock"
	"strake/internal/layout"
	"strake/proto/frame"
)

const (
	// maxVolumes bounds the volumes with their own counters. The rest are counted under volume 0.
	maxVolumes = 4096
	// volumeIdle is the interval between sweeps, which drop the counters of volumes idle for that long.
	volumeIdle = time.Hour
)

// VolumeCounters counts the successful requests on a volume's segments. A clone's reads of an ancestor's
// segments count for the ancestor. It is safe for concurrent use.
type VolumeCounters struct {
	Reads, Writes, ReadBytes, WroteBytes atomic.Uint64
	// Latencies of reads, writes and flushes. Whole is from receipt to reply, Queue is from receipt to the
	// first dispatch, and Service is the time at the device.
	Whole, Queue, Service Times

	used time.Time // guarded by volumes.mu
}

// count records a successful request of n bytes that finished at now.
func (c *VolumeCounters) count(r *request, n int, now time.Time) {
	switch r.Kind {
	case frame.Read:
		c.Reads.Add(1)
		c.ReadBytes.Add(uint64(n))
	case frame.Append:
		c.Writes.Add(1)
		c.WroteBytes.Add(uint64(n))
	}
	c.Whole.add(now.Sub(r.received))
	c.Queue.add(r.firstWait)
	c.Service.add(r.reply.Service)
}

// Times is a histogram of durations. The zero value is ready to use. It is safe for concurrent use.
type Times struct {
	counts [mclock.Buckets]atomic.Uint64
	sum    atomic.Int64
}

func (t *Times) add(d time.Duration) {
	t.counts[mclock.BucketOf(d)].Add(1)
	t.sum.Add(int64(d))
}

// Histogram returns a copy of the current counts.
func (t *Times) Histogram() (h mclock.Histogram) {
	for i := range h.Counts {
		h.Counts[i] = t.counts[i].Load()
	}
	h.Sum = time.Duration(t.sum.Load())
	return h
}

// volumes holds the counters of each volume. The zero value is ready to use.
type volumes struct {
	mu    sync.Mutex // guards all below
	all   map[layout.VolumeID]*VolumeCounters
	swept time.Time
}

// of finds or creates a volume's counters.
func (v *volumes) of(id layout.VolumeID, now time.Time) *VolumeCounters {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.all == nil {
		v.all = map[layout.VolumeID]*VolumeCounters{}
	}
	if now.Sub(v.swept) >= volumeIdle {
		maps.DeleteFunc(v.all, func(_ layout.VolumeID, c *VolumeCounters) bool { return now.Sub(c.used) >= volumeIdle })
		v.swept = now
	}
	c := v.all[id]
	if c == nil && len(v.all) >= maxVolumes {
		id = 0
		c = v.all[id]
	}
	if c == nil {
		c = &VolumeCounters{}
		v.all[id] = c
	}
	c.used = now
	return c
}

// each visits all volumes in unspecified order. It calls visit without the lock, so requests do not wait.
func (v *volumes) each(visit func(layout.VolumeID, *VolumeCounters)) {
	v.mu.Lock()
	all := maps.Clone(v.all)
	v.mu.Unlock()
	for id, c := range all {
		visit(id, c)
	}
}

// EachVolume visits the recently used volumes in unspecified order. Volume 0 sums those beyond maxVolumes.
func (s *Server) EachVolume(visit func(layout.VolumeID, *VolumeCounters)) { s.volumes.each(visit) }

// volume returns the volume of a successful read, append or sync. It looks up the shard's volume in the store,
// because one connection serves all volumes of its client.
func (r *request) volume() layout.VolumeID {
	switch {
	case r.Kind == frame.Read:
		return r.dev.Store.Volume(r.read.Shard)
	case len(r.shards) > 0:
		return r.dev.Store.Volume(r.shards[0])
	}
	return 0
}
