package server

import (
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// maxReports bounds the bad shards that are remembered. As many more may be corrupt ones of
// segments that are not finalized, of which nothing else knows.
const maxReports = 4096

// Reports remembers shards that clients and scrubs found bad, for the status, and
// until their segments are sealed and they can be marked lost. It is soft and starts
// empty: the next scrub finds again what it missed. Slowness is not remembered.
type Reports struct {
	mu  sync.Mutex
	bad map[layout.ShardKey]errs.Kind // guarded by mu
}

// NewReports makes an empty one.
func NewReports() *Reports { return &Reports{bad: map[layout.ShardKey]errs.Kind{}} }

// Take remembers a report of a shard that is placed where it says, and tells whether it is new.
func (r *Reports) Take(view *state.View, report *pb.ShardReport) bool {
	seg, ok := concerned(view, report)
	return ok && r.note(&seg, shardAt(report.GetShard()).Shard, errs.Kind(report.GetKind()))
}

// note remembers one and tells whether it is new. Nothing takes the place of wrong bytes,
// whose repair may depend on this memory.
func (r *Reports) note(seg *state.Segment, index layout.ShardIndex, kind errs.Kind) bool {
	switch kind {
	case errs.Corrupt, errs.NotHere, errs.Internal:
	default:
		return false
	}
	shard, most := layout.ShardKey{Segment: seg.ID, Shard: index}, maxReports
	if kind == errs.Corrupt && seg.State != state.Finalized {
		most *= 2
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, ok := r.bad[shard]; old == kind || old == errs.Corrupt || !ok && len(r.bad) >= most {
		return false
	}
	r.bad[shard] = kind
	return true
}

// Corrupt gives the shards of a segment in which wrong bytes were found.
func (r *Reports) Corrupt(seg *state.Segment) (list []state.ShardAt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, p := range seg.Placements {
		if shard := layout.ShardIndex(i); r.bad[layout.ShardKey{Segment: seg.ID, Shard: shard}] == errs.Corrupt {
			list = append(list, state.ShardAt{Segment: seg.ID, Shard: shard, Generation: p.Generation})
		}
	}
	return list
}

// forget drops what was said of a shard that was made whole, or deleted.
func (r *Reports) forget(shard layout.ShardKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.bad, shard)
}

func (r *Reports) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.bad)
}
