package scrub

import (
	"context"
	"sync"
	"time"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/frame"
)

// Shards written before a cell's upgrade was finalized lack block hashes. Once hashes are permitted, a quick scan
// counts those shards for status. When the count reaches zero, the device's history records that, and it is never
// scanned again. Each cycle adds the missing hashes of every shard that it reads, counted or not, because releases
// 0.5.0 and 0.6.0 stored some runs of small units without them.

const (
	// permitPoll is how often a device checks whether hashes are permitted yet.
	permitPoll = time.Second
	// rescanEvery is how often a device looks for shards that were sealed, repaired or deleted meanwhile.
	rescanEvery = 10 * time.Minute
)

// unhashed tracks the shards of a device that may lack hashes.
type unhashed struct {
	mu sync.Mutex // held during a scan; taken before deviceScrub.saving
	// shards is nil before the first scan. A value is true if the shard is known to lack hashes, and false
	// if it is not finalized yet or could not be checked.
	shards map[layout.ShardKey]bool // guarded by mu
	count  int                      // guarded by mu: number of true values in shards
}

func (s *deviceScrub) hashesPermitted() bool {
	permitted := s.owner.cfg.BlockHashes
	return permitted != nil && permitted()
}

// watchHashes keeps the count current until every shard has hashes.
func (s *deviceScrub) watchHashes() {
	for wait := time.Duration(0); task.Real.Sleep(s.owner.ctx, wait) == nil; {
		wait = permitPoll
		if s.hashesPermitted() {
			wait = rescanEvery
		}
		if s.owner.cfg.BlockHashes == nil || s.findUnhashed(s.owner.ctx) {
			return
		}
	}
}

// findUnhashed checks every shard on its first call, and afterwards only those that may still lack hashes.
// It reports whether all shards have hashes.
func (s *deviceScrub) findUnhashed(ctx context.Context) (done bool) {
	u := &s.unhashed
	u.mu.Lock()
	defer u.mu.Unlock()
	if done := s.hashed.Load(); done || !s.hashesPermitted() || s.dev.Store.Err() != nil {
		return done
	}
	var candidates []store.Stat
	s.dev.Store.Each(func(st store.Stat) bool {
		if _, left := u.shards[st.Ref.ShardKey]; Scrubbed(st) && (left || u.shards == nil) {
			candidates = append(candidates, st)
		}
		return true
	})
	left, count := map[layout.ShardKey]bool{}, 0
	for _, st := range candidates {
		if ctx.Err() != nil {
			return false
		}
		if st.State != store.StateFinalized {
			left[st.Ref.ShardKey] = false
		} else if lacks, err := rebuild.EndsLackHashes(s.dev.Store, st); lacks || err != nil {
			left[st.Ref.ShardKey] = lacks
			count += countOf(lacks)
		}
	}
	u.shards, u.count = left, count
	s.publishUnhashed()
	return len(left) == 0
}

func countOf(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// publishUnhashed reports the count. Once all shards have hashes, it records that in the history. The
// caller holds unhashed.mu.
func (s *deviceScrub) publishUnhashed() {
	if report := s.owner.cfg.Unhashed; report != nil {
		report(s.dev.ID, s.unhashed.count)
	}
	if len(s.unhashed.shards) == 0 {
		s.hashed.Store(true)
		s.save()
	}
}

// lacksHashes reports whether a finalized shard has a block without a hash, although the cell stores them.
func (s *deviceScrub) lacksHashes(ref frame.ShardRef) bool {
	st, err := s.dev.Store.Stat(ref)
	if err != nil || st.State != store.StateFinalized || !s.hashesPermitted() {
		return false
	}
	lacks, _ := rebuild.LacksHashes(s.dev.Store, st) // The verification that follows reports an unreadable record.
	return lacks
}

// addHashes gives a finalized shard the block hashes that it lacks, if the cell stores them.
func (s *deviceScrub) addHashes(ctx context.Context, ref frame.ShardRef) {
	if !s.hashesPermitted() || s.state(ref) != store.StateFinalized {
		return
	}
	_, err := rebuild.AddHashes(s.dev.Store, ref, s.pacedReader(ctx, ref))
	// A verification reports a corrupt shard, and its repair adds the hashes.
	if err != nil && errs.KindOf(err) != errs.Corrupt && ctx.Err() == nil && s.state(ref) != 0 {
		s.skip(1)
		s.owner.log.Warn("block hashes not added", "segment", ref.Segment, "shard", ref.Shard, "err", err)
	}
	u := &s.unhashed
	u.mu.Lock()
	defer u.mu.Unlock()
	if err == nil && u.shards[ref.ShardKey] {
		delete(u.shards, ref.ShardKey)
		u.count--
		s.publishUnhashed()
	}
}
