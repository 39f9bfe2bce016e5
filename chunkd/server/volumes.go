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
	// maxVolumes bounds the volumes that are counted apart; the others count as 0.
	maxVolumes = 4096
	// volumeIdle is how often volumes are forgotten that had no request in all that time.
	volumeIdle = time.Hour
)

// VolumeCounters count the requests that succeeded on a volume's segments: what a clone
// reads of its ancestor's counts for the ancestor. Safe for concurrent use.
type VolumeCounters struct {
	Reads, Writes, ReadBytes, WroteBytes atomic.Uint64
	// Of reads, writes and flushes: from receipt to reply, to the first turn at the
	// device, and in turns there.
	Whole, Queue, Service Times

	used time.Time // guarded by volumes.mu
}

// count notes a request on n bytes that is answered now.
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
	c.Queue.add(r.reply.Queue)
	c.Service.add(r.reply.Service)
}

// Times counts durations. The zero value is ready; safe for concurrent use.
type Times struct {
	counts [mclock.Buckets]atomic.Uint64
	sum    atomic.Int64
}

func (t *Times) add(d time.Duration) {
	t.counts[mclock.BucketOf(d)].Add(1)
	t.sum.Add(int64(d))
}

// Histogram gives what was counted so far.
func (t *Times) Histogram() (h mclock.Histogram) {
	for i := range h.Counts {
		h.Counts[i] = t.counts[i].Load()
	}
	h.Sum = time.Duration(t.sum.Load())
	return h
}

// volumes gives each volume its counters. The zero value is ready.
type volumes struct {
	mu    sync.Mutex // guards all below
	all   map[layout.VolumeID]*VolumeCounters
	swept time.Time
}

// of finds or makes a volume's counters.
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

// each visits all volumes in no order. Requests do not wait for it.
func (v *volumes) each(visit func(layout.VolumeID, *VolumeCounters)) {
	v.mu.Lock()
	all := maps.Clone(v.all)
	v.mu.Unlock()
	for id, c := range all {
		visit(id, c)
	}
}

// EachVolume visits the volumes that had requests lately, in no order; 0 stands for
// those beyond a bound.
func (s *Server) EachVolume(visit func(layout.VolumeID, *VolumeCounters)) { s.volumes.each(visit) }

// volume is whose shard a read, append or sync was for that succeeded. A connection
// serves all volumes of its client, so it can't tell.
func (r *request) volume() layout.VolumeID {
	switch {
	case r.Kind == frame.Read:
		return r.dev.Store.Volume(r.read.Shard)
	case len(r.shards) > 0:
		return r.dev.Store.Volume(r.shards[0])
	}
	return 0
}
