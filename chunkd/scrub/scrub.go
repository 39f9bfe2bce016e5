package scrub

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
)

const (
	// firstScrub is the delay between startup and the first cycle.
	firstScrub = time.Minute
	// minRate is a cycle's minimum read rate, in bytes per second.
	minRate = 1 << 20
	// lateAfter delays the estimate of how late a cycle will end until 1/lateAfter of the cycle's time has passed.
	lateAfter = 20
	// keptFindings bounds the number of findings that are kept for operators.
	keptFindings = 64
	// loadTimeout limits the wait for findings from before a restart: a disk may hang.
	loadTimeout = time.Second
	// retryDelay is how long a cycle waits after its first pass before it retries the shards that it could not read.
	// The delay doubles in each of up to retryRounds rounds.
	retryDelay  = time.Second
	retryRounds = 8
)

// deviceScrub reads a device in cycles.
type deviceScrub struct {
	owner      *Scrubber
	dev        rebuild.Device
	limiter    rebuild.Limiter
	kick       chan struct{}     // capacity 1; requests a cycle now
	unreported []*pb.ShardReport // from the last check, see resend; used only by the cycle
	loaded     chan struct{}     // closed once the history has been read
	saving     sync.Mutex        // held while the history is written; taken before mu
	unhashed   unhashed
	hashed     atomic.Bool // every shard has block hashes

	mu       sync.Mutex // guards all below
	forced   bool       // the next cycle was requested, and runs at the rate for requested scrubs
	deep     bool       // that cycle also compares parity
	running  bool
	cancel   context.CancelFunc // ends the cycle in flight
	began    time.Time
	due      time.Time // when the next cycle starts, if cycles are periodic
	needed   int64     // bytes per second that the running cycle needs to finish on time
	stats    pb.ScrubDevice
	findings []finding
}

func newScrub(sc *Scrubber, d rebuild.Device) *deviceScrub {
	return &deviceScrub{owner: sc, dev: d, kick: make(chan struct{}, 1), loaded: make(chan struct{}), due: time.Now().Add(firstScrub)}
}

// run starts a cycle whenever one is due or requested.
func (s *deviceScrub) run() {
	ctx := s.owner.ctx
	s.load()
	close(s.loaded)
	s.owner.done.Go(s.resendLoop)
	s.owner.done.Go(s.watchHashes)
	for {
		timer := (<-chan time.Time)(nil)
		if s.owner.cfg.Cycle > 0 {
			timer = time.After(s.untilDue())
		}
		select {
		case <-ctx.Done():
			return
		case <-s.kick:
		case <-timer:
		}
		s.cycle(ctx)
	}
}

// untilDue returns the time until the next cycle, but at least one second.
func (s *deviceScrub) untilDue() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(time.Second, time.Until(s.due))
}

// start requests a cycle now. If a cycle is running, it speeds up, and the new one follows it.
func (s *deviceScrub) start(deep bool) {
	s.mu.Lock()
	s.forced, s.deep = true, s.deep || deep
	if s.running {
		s.limiter.SetRate(max(s.needed, s.owner.cfg.Rate))
	}
	s.mu.Unlock()
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

// stop ends the cycle in flight, and withdraws the request for another.
func (s *deviceScrub) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.kick:
	default:
	}
	if s.cancel != nil {
		s.cancel()
	}
	if s.running {
		s.due = s.began.Add(s.owner.cfg.Cycle)
	}
	s.running, s.forced, s.deep = false, false, false
}

// cycle checks every shard once. It starts at the cursor, so that a server that restarts often still reaches every
// shard eventually. A shard is retried at the end if another task was working on it or the device was too busy.
func (s *deviceScrub) cycle(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.mu.Lock()
	s.cancel = cancel
	s.mu.Unlock()
	s.dev.Store.CheckDirectory()
	s.dev.Store.MoveLog()
	s.findUnhashed(ctx)
	list, asked := s.begin()
	if asked {
		s.sweep(ctx)
	}
	list = s.firstRound(ctx, fromCursor(&s.dev, list))
	wait := retryDelay
	for range retryRounds {
		if len(list) == 0 || task.Real.Sleep(ctx, wait) != nil {
			break
		}
		list = s.round(ctx, list)
		wait *= 2
	}
	if len(list) > 0 && ctx.Err() == nil {
		s.owner.log.Warn("unreadable shards skipped in this scrub cycle", "device", s.dev.ID, "count", len(list))
		s.skip(len(list))
	}
	if s.finish(ctx) {
		s.save()
	}
}

// finish ends a cycle, and reports whether it was complete.
func (s *deviceScrub) finish(ctx context.Context) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running, s.due = false, s.began.Add(s.owner.cfg.Cycle)
	if ctx.Err() != nil || s.dev.Store.Err() != nil {
		return false
	}
	s.stats.Cycles++
	s.stats.FinishedUnix = time.Now().Unix()
	if took := time.Since(s.began); s.owner.cfg.Cycle > 0 && took > s.owner.cfg.Cycle {
		s.owner.log.Warn("scrub overran its cycle: the device is busy or slow", "device", s.dev.ID, "dur", took)
	}
	return true
}

// firstRound is a round that advances the cursor. It moves the cursor past the first shard before reading it, because
// the server may have crashed while reading that shard, and might do so on every start.
func (s *deviceScrub) firstRound(ctx context.Context, list []frame.ShardRef) (again []frame.ShardRef) {
	if len(list) == 0 || s.dev.Store.Err() != nil {
		return nil
	}
	saveErr := writeCursor(&s.dev, list[0].ShardKey)
	for i, ref := range list {
		again = append(again, s.round(ctx, list[i:i+1])...)
		if ctx.Err() != nil || s.dev.Store.Err() != nil {
			return nil
		}
		saveErr = cmp.Or(saveErr, writeCursor(&s.dev, ref.ShardKey))
	}
	if saveErr != nil {
		s.owner.log.Warn("cannot save the scrub cursor", "device", s.dev.ID, "err", saveErr)
	}
	return again
}

// round checks shards one at a time and returns those that must be retried.
func (s *deviceScrub) round(ctx context.Context, list []frame.ShardRef) (again []frame.ShardRef) {
	for _, ref := range list {
		if ctx.Err() != nil || s.dev.Store.Err() != nil {
			return nil
		}
		if !s.check(ctx, ref) {
			again = append(again, ref)
		}
		s.resend(ctx)
	}
	return again
}

// begin lists the shards that the cycle will check, sets its rate, and reports whether the cycle was requested.
func (s *deviceScrub) begin() (list []frame.ShardRef, asked bool) {
	var bytes int64
	s.dev.Store.Each(func(st store.Stat) bool {
		if Scrubbed(st) {
			list = append(list, st.Ref)
			bytes += st.Stored
		}
		return true
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.kick: // this cycle satisfies the request
	default:
	}
	s.needed = neededRate(bytes, s.owner.cfg.Cycle)
	if s.forced {
		s.limiter.SetRate(max(s.needed, s.owner.cfg.Rate))
	} else {
		s.limiter.SetRate(s.needed)
	}
	s.running, s.began = true, time.Now()
	s.stats.Deep, s.stats.Shards, s.stats.Bytes = s.deep, 0, 0
	s.stats.TotalShards, s.stats.TotalBytes = uint64(len(list)), uint64(bytes)
	asked, s.forced, s.deep = s.forced, false, false
	return list, asked
}

// Scrubbed reports whether a cycle reads a shard. A cycle skips shards that are known to be bad, and those whose
// rebuild is unfinished. Nothing depends on an unfinished shard, and the next rebuild attempt must not wait for a
// scrub.
func Scrubbed(st store.Stat) bool {
	return st.State == store.StateFinalized || st.State != store.StateIncomplete && st.Ref.Generation == 1
}

// neededRate returns the rate, in bytes per second, at which a cycle ends in three quarters of its time. That leaves
// room for busy periods. To lower the load, lengthen the cycle.
func neededRate(bytes int64, cycle time.Duration) int64 {
	return max(minRate, bytes/3*4/max(1, int64(cycle/time.Second)))
}

// check reads one shard and reports any findings. It returns false if the shard must be retried.
func (s *deviceScrub) check(ctx context.Context, ref frame.ShardRef) (through bool) {
	end, err := s.owner.cfg.Rebuilder.Claim(ref.ShardKey)
	if err != nil {
		return false // another task has claimed it, or the server is shutting down
	}
	defer end()
	s.mu.Lock()
	deep := s.stats.Deep
	s.mu.Unlock()
	// A hash proves only that a block has not changed since it was hashed, so a segment that gets hashes is also
	// compared. The shard that triggers the comparison gets its hashes only afterwards, so that a later cycle repeats a
	// failed comparison.
	lacksHashes := s.lacksHashes(ref)
	compares := (deep || lacksHashes) && s.compares(ref)
	if deep || lacksHashes && !compares {
		s.addHashes(ctx, ref)
	}
	n, at, err := s.verify(ctx, ref)
	if transient(err) || ctx.Err() != nil || s.dev.Store.Err() != nil {
		return false
	}
	s.mu.Lock()
	s.stats.Shards++
	s.stats.Bytes += uint64(n)
	s.mu.Unlock()
	switch kind := errs.KindOf(err); {
	case err == nil && compares:
		if s.compare(ctx, ref) && !deep {
			s.addHashes(ctx, ref)
		}
	case kind == errs.OK, kind == errs.NotHere, kind == errs.StaleGeneration: // it has moved, or it is healthy
	case kind == errs.Version: // a newer build wrote it, so this build can neither verify nor repair it
		s.owner.log.Warn("shard not verified", "segment", ref.Segment, "shard", ref.Shard, "err", err)
		s.skip(1)
	default:
		if compares {
			s.notCompared(ctx, ref, errDamaged)
		}
		s.report(ctx, finding{shard: rebuild.RefToPB(ref, s.dev.ID), at: at, kind: errs.Corrupt, text: err.Error(), unsealed: s.state(ref) != store.StateFinalized})
	}
	return true
}

// skip counts shards whose health the cycle could not determine.
func (s *deviceScrub) skip(shards int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Skipped += uint64(shards)
}

// transient reports whether an error is unrelated to the shard's health: the device was busy,
// or the server is shutting down.
func transient(err error) bool {
	switch errs.KindOf(err) {
	case errs.Overloaded, errs.Deadline, errs.Canceled, errs.Closed, errs.Busy, errs.Unavailable:
		return true
	}
	return false
}

// verify checks every durable unit of a shard against its header. A shard that is finalized during the check drops the
// data beyond its seal, which makes reads of that data fail. verify returns Busy in that case.
func (s *deviceScrub) verify(ctx context.Context, ref frame.ShardRef) (n int64, at layout.ShardOffset, err error) {
	before := s.state(ref)
	n, at, err = rebuild.Verify(&s.dev, ref, s.pacedReader(ctx, ref))
	if err != nil && s.state(ref) != before {
		err = errs.New(errs.Busy, "", "shard %v changed while it was read", ref.ShardKey)
	}
	return n, at, err
}

// pacedReader returns a function that reads a shard at the cycle's rate.
func (s *deviceScrub) pacedReader(ctx context.Context, ref frame.ShardRef) func(at layout.ShardOffset, buf []byte) error {
	return func(at layout.ShardOffset, buf []byte) error {
		if err := s.limiter.Wait(ctx, int64(len(buf))); err != nil {
			return err
		}
		return s.dev.Read(ctx, ref, at, buf)
	}
}

// state returns a shard's state, or 0 if the shard is gone.
func (s *deviceScrub) state(ref frame.ShardRef) store.State {
	st, _ := s.dev.Store.Stat(ref)
	return st.State
}

func (s *deviceScrub) status() *pb.ScrubDevice {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &s.stats
	out := &pb.ScrubDevice{Device: uint64(s.dev.ID), Running: s.running || s.forced, Queued: s.running && s.forced,
		Cycles: m.Cycles, FinishedUnix: m.FinishedUnix, Found: m.Found, Skipped: m.Skipped, ParityCompared: m.ParityCompared, Findings: findingsToPB(s.findings)}
	if s.dev.Store.Err() != nil {
		out.Failed, out.Running, out.Queued = true, false, false
		return out
	}
	if s.forced && !s.running { // about to begin: the statistics are still the last cycle's
		out.Deep = s.deep
		return out
	}
	out.Deep, out.Shards, out.Bytes, out.TotalShards, out.TotalBytes = m.Deep, m.Shards, m.Bytes, m.TotalShards, m.TotalBytes
	if !s.running {
		if s.owner.cfg.Cycle > 0 {
			out.NextUnix = s.due.Unix()
		}
		return out
	}
	took := time.Since(s.began)
	if m.Bytes > 0 && m.TotalBytes > m.Bytes {
		out.EtaS = uint64(took.Seconds() * float64(m.TotalBytes-m.Bytes) / float64(m.Bytes))
	}
	if cycle := s.owner.cfg.Cycle; cycle > 0 && took > cycle/lateAfter {
		out.LateS = uint64(max(0, took.Seconds()+float64(out.EtaS)-cycle.Seconds()))
	}
	return out
}
