package scrub

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/internal/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
)

const (
	// firstScrub is how long after the start the first cycle begins.
	firstScrub = time.Minute
	// minRate is the least that a cycle reads, in bytes a second.
	minRate = 1 << 20
	// lateAfter is the part of a cycle's time after which its pace reports whether it will
	// end late.
	lateAfter = 20
	// keptFindings bounds the findings that are remembered for people.
	keptFindings = 64
	// loadTimeout limits the wait for findings from before a restart: a disk may hang.
	loadTimeout = time.Second
	// retryDelay is how long a cycle waits, when it is through, before it looks again
	// at the shards that could not be read then; it doubles, retryRounds times.
	retryDelay  = time.Second
	retryRounds = 8
)

// deviceScrub reads a device in cycles.
type deviceScrub struct {
	owner      *Scrubber
	dev        rebuild.Device
	limiter    rebuild.Limiter
	kick       chan struct{}     // a place for one: begin now
	unreported []*pb.ShardReport // of the last check, see retell; only the cycle touches it
	loaded     chan struct{}     // closed once the history has been read
	saving     sync.Mutex        // held while the history is written; taken before mu
	unhashed   unhashed
	hashed     atomic.Bool // every shard has block hashes

	mu       sync.Mutex // guards all below
	forced   bool       // the next cycle, or the one in flight, goes as fast as it may
	deep     bool       // the same compares parity
	running  bool
	cancel   context.CancelFunc // ends the cycle in flight
	began    time.Time
	due      time.Time // of the next cycle, if they begin by themselves
	needed   int64     // bytes a second that the cycle in flight needs to end in its time
	stats    pb.ScrubDevice
	findings []finding
}

func newScrub(sc *Scrubber, d rebuild.Device) *deviceScrub {
	return &deviceScrub{owner: sc, dev: d, kick: make(chan struct{}, 1), loaded: make(chan struct{}), due: time.Now().Add(firstScrub)}
}

// run begins a cycle when the last one's time is over, or when it is asked to.
func (s *deviceScrub) run() {
	ctx := s.owner.ctx
	s.load()
	close(s.loaded)
	s.owner.done.Go(s.follow)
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

// untilDue is the wait for the next cycle, a second at least.
func (s *deviceScrub) untilDue() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(time.Second, time.Until(s.due))
}

// start asks for a cycle now; one in flight hurries up, and the new one follows it.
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

// cycle checks every shard once, from the cursor on, so that a server
// that restarts often gets everywhere in time. A shard that another task works on,
// or that the device was too busy for, is looked at again at the end.
func (s *deviceScrub) cycle(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.mu.Lock()
	s.cancel = cancel
	s.mu.Unlock()
	s.dev.Store.CheckDirectory()
	s.dev.Store.MoveLog()
	s.surveyHashes(ctx)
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

// firstRound is a round that advances the cursor. It passes the first shard beforehand: the
// server may have crashed while reading it, and might do so on every start.
func (s *deviceScrub) firstRound(ctx context.Context, list []frame.ShardRef) (again []frame.ShardRef) {
	if len(list) == 0 || s.dev.Store.Err() != nil {
		return nil
	}
	unkept := writeCursor(&s.dev, list[0].ShardKey)
	for i, ref := range list {
		again = append(again, s.round(ctx, list[i:i+1])...)
		if ctx.Err() != nil || s.dev.Store.Err() != nil {
			return nil
		}
		unkept = cmp.Or(unkept, writeCursor(&s.dev, ref.ShardKey))
	}
	if unkept != nil {
		s.owner.log.Warn("cannot save the scrub cursor", "device", s.dev.ID, "err", unkept)
	}
	return again
}

// round checks shards one after the other and gives those to be looked at again.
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

// begin lists what the cycle will check, sets its pace, and reports whether it was asked for.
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
	case <-s.kick: // this is the cycle that was asked for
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

// Scrubbed reports whether a cycle reads a shard: not one that is known to be bad, nor one that a
// rebuild has not finished. Nothing counts on that, and the next try must not wait for a scrub.
func Scrubbed(st store.Stat) bool {
	return st.State == store.StateFinalized || st.State != store.StateIncomplete && st.Ref.Generation == 1
}

// neededRate returns the bytes a second at which a cycle ends in three quarters of its time,
// which leaves room for busy periods. To lower the load, lengthen the cycle.
func neededRate(bytes int64, cycle time.Duration) int64 {
	return max(minRate, bytes/3*4/max(1, int64(cycle/time.Second)))
}

// check reads one shard and reports what is wrong with it. It reports whether the
// cycle is through with it.
func (s *deviceScrub) check(ctx context.Context, ref frame.ShardRef) (through bool) {
	end, err := s.owner.cfg.Rebuilder.Claim(ref.ShardKey)
	if err != nil {
		return false // it is being worked on, or the server shuts down
	}
	defer end()
	s.mu.Lock()
	deep := s.stats.Deep
	s.mu.Unlock()
	// A hash proves only that a block has not changed since, so a segment that gets hashes is also compared. The shard
	// that leads to the comparison gets its own last, so that a later cycle repeats a comparison that has failed.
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
	case kind == errs.Version: // a newer build wrote it: nothing to repair, and not for this one to judge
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

// skip counts shards of which a cycle can't say whether they are healthy.
func (s *deviceScrub) skip(shards int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stats.Skipped += uint64(shards)
}

// transient reports whether an error says nothing of the shard: the device was busy, or
// this server shuts down.
func transient(err error) bool {
	switch errs.KindOf(err) {
	case errs.Overloaded, errs.Deadline, errs.Canceled, errs.Closed, errs.Busy, errs.Unavailable:
		return true
	}
	return false
}

// verify checks every durable unit of a shard against its header. One that is finalized
// meanwhile drops what lies beyond its seal, which then reads wrong: it counts as busy.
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

// state is a shard's; 0 when it is gone.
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
