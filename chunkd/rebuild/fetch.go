package rebuild

import (
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/stripe"
)

const (
	// batchBytes and batchStripes limit a batch's reads from all sources. Its last stripe may
	// exceed batchBytes.
	batchBytes   = 4 << 20
	batchStripes = 512
	// recordBytes is how much stripe data is processed per Store.Record, which costs two syncs.
	recordBytes = 16 * batchBytes
	// readUnits limits the units in one request. The source may be throttled before each unit, and
	// must finish within callTimeout.
	readUnits = min(128, frame.MaxReadRanges)
)

// stripeFetch tracks the units that have been read for one stripe of a batch.
type stripeFetch struct {
	sealed
	units []([]byte)  // by shard; those in have are verified
	have  layout.Mask // checked against the header
	tried layout.Mask
	done  bool // the target's own unit is already correct

	// Guarded by operation.mu while sources are read:
	damagedUnits map[layout.ShardIndex][]byte // units with corrupt blocks
	unreadable   []*source                    // sources that could not read their whole unit
	unanswered   layout.Mask                  // shards whose read failed, but might succeed on a retry

	ownUnreadable bool  // the target could not read its own unit as a whole
	holes         []int // blocks of the target's unit that could not be decoded
}

// needs returns the number of units required to decode the stripe.
func (w *stripeFetch) needs() int { return w.header.Shape.Data.Count() }

// present returns the shards whose units have been read.
func (w *stripeFetch) present() (m layout.Mask) {
	for s, unit := range w.units {
		if unit != nil {
			m = m.With(layout.ShardIndex(s))
		}
	}
	return m
}

// damaged counts the corrupt or unreadable units, which may still have some good blocks.
func (w *stripeFetch) damaged() int {
	if w.ownUnreadable {
		return len(w.damagedUnits) + len(w.unreadable) + 1
	}
	return len(w.damagedUnits) + len(w.unreadable)
}

// zero returns the data shards that the stripe does not use, which count as zeros.
func (w *stripeFetch) zero() layout.Mask { return w.header.Geometry.DataMask() &^ w.header.Shape.Data }

// gather reads units until each stripe of a batch can be decoded, or has the unit of shard target
// itself. Unresponsive or corrupt sources are replaced while others remain. After that,
// damaged units count too; see salvage.
func (t *operation) gather(ctx context.Context, batch []*stripeFetch, target layout.ShardIndex) error {
	for round := 0; ; round++ {
		plan, err := t.choose(batch, target)
		if err != nil || len(plan) == 0 {
			return err
		}
		var reads []func()
		for _, src := range t.queue {
			if list := plan[src]; len(list) > 0 {
				reads = append(reads, func() { t.read(ctx, src, list); t.requeue(src) })
			}
		}
		t.Together(reads)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		for _, w := range batch {
			w.have = w.present()
		}
	}
}

// choose decides which source is read for which stripes.
func (t *operation) choose(batch []*stripeFetch, target layout.ShardIndex) (map[*source][]*stripeFetch, error) {
	plan := map[*source][]*stripeFetch{}
	for _, w := range batch {
		if w.done || w.header.Shape.Unit == 0 || w.have.Has(target) || w.have.Count() >= w.needs() {
			continue
		}
		if s := t.holder(w, target); s != nil {
			plan[s] = append(plan[s], w)
			w.tried = w.tried.With(target)
			continue
		}
		missing := w.needs() - w.have.Count()
		for _, s := range t.order(w) {
			if missing == 0 {
				break
			}
			plan[s] = append(plan[s], w)
			w.tried = w.tried.With(s.ref.Shard)
			missing--
		}
		if missing > w.damaged() && (w.unanswered != 0 || !t.partial) {
			return nil, errs.New(errs.Unavailable, "", "stripe %d of segment %d: %d good units of %d", w.header.Seq, w.header.Segment, w.needs()-missing, w.needs()).
				WithHint("bring back the servers that hold its shards")
		}
	}
	return plan, nil
}

// holder returns a source with a copy of the target shard, unless it has failed or was tried already.
func (t *operation) holder(w *stripeFetch, target layout.ShardIndex) *source {
	for _, s := range t.sources {
		if s.ref.Shard == target && !s.failed && !w.tried.Has(target) {
			return s
		}
	}
	return nil
}

// order returns a stripe's untried sources in queue order, with suspect and failed ones last.
func (t *operation) order(w *stripeFetch) (list []*source) {
	for _, wantSuspect := range []bool{false, true} {
		for _, s := range t.queue {
			worse := s.suspect || s.failed
			if worse == wantSuspect && w.header.Participants().Has(s.ref.Shard) && !w.tried.Has(s.ref.Shard) {
				list = append(list, s)
			}
		}
	}
	return list
}

// requeue moves a source whose read has finished to the back of the queue. This spreads reads over
// equally fast sources. If there are more sources than needed, the next batch skips the slowest.
func (t *operation) requeue(src *source) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queue = append(slices.DeleteFunc(t.queue, func(s *source) bool { return s == src }), src)
}

// read reads the stripes' units from one source and verifies them.
func (t *operation) read(ctx context.Context, src *source, list []*stripeFetch) {
	for len(list) > 0 {
		n, bytes := 0, 0
		for n < len(list) && n < readUnits && (n == 0 || bytes+int(list[n].header.Shape.Unit) <= batchBytes) {
			bytes += int(list[n].header.Shape.Unit)
			n++
		}
		buf := t.memory.bytes(bytes)
		if err := t.readRanges(ctx, src, list[:n], buf); err != nil {
			t.recordFailure(src, err)
			if n > 1 && !t.hasFailed(src) { // retry one by one, to find the readable units
				for _, w := range list[:n] {
					t.read(ctx, src, []*stripeFetch{w})
				}
			} else {
				t.missed(src, list[:n], err)
			}
		} else {
			t.keep(src, list[:n], buf)
		}
		list = list[n:]
	}
}

// readRanges reads the stripes' units, merging adjacent ones into one range.
func (t *operation) readRanges(ctx context.Context, src *source, list []*stripeFetch, buf []byte) error {
	var ranges []frame.ReadRange
	for _, w := range list {
		g := frame.ReadRange{Offset: w.header.Offset, Length: w.header.Shape.Unit}
		if n := len(ranges); n > 0 && ranges[n-1].Offset+layout.ShardOffset(ranges[n-1].Length) == g.Offset {
			ranges[n-1].Length += g.Length
			continue
		}
		ranges = append(ranges, g)
	}
	return t.Remote.Read(ctx, src.addr, src.ref, ranges, buf)
}

// recordFailure records a source's error. It takes mu because sources are read concurrently.
func (t *operation) recordFailure(src *source, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = err
	switch kind := errs.KindOf(err); {
	case unreachable(err), kind == errs.NotHere, kind == errs.StaleGeneration:
		src.failed = true
	case kind == errs.Corrupt:
		src.corrupt = true
	}
}

// missed records why a source did not deliver the units of some stripes.
func (t *operation) missed(src *source, list []*stripeFetch, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range list {
		switch {
		case errs.KindOf(err) == errs.Corrupt && len(list) == 1:
			w.unreadable = append(w.unreadable, src)
		case errs.KindOf(err) == errs.Corrupt || absent(err):
		default:
			w.unanswered = w.unanswered.With(src.ref.Shard)
		}
	}
}

// absent reports whether a server has answered that it does not have what was asked for.
func absent(err error) bool {
	kind := errs.KindOf(err)
	return kind == errs.NotHere || kind == errs.StaleGeneration || kind == errs.OutOfRange
}

func (t *operation) hasFailed(src *source) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return src.failed
}

// keep checks units against their headers.
func (t *operation) keep(src *source, list []*stripeFetch, buf []byte) {
	bad := false
	for _, w := range list {
		unit := buf[:w.header.Shape.Unit:w.header.Shape.Unit]
		buf = buf[len(unit):]
		if unitMatches(w.header, src.ref.Shard, unit) {
			w.units[src.ref.Shard] = unit
		} else {
			bad = true
			t.keepDamaged(w, src.ref.Shard, unit)
		}
		t.Yield.After(len(unit))
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	src.corrupt, src.refused = src.corrupt || bad, 0
	for _, w := range list {
		t.readBytes += uint64(w.header.Shape.Unit)
	}
}

// unitMatches reports whether a unit's blocks have the checksums in the header.
func unitMatches(h *stripe.Header, shard layout.ShardIndex, unit []byte) bool {
	for i, want := range h.UnitCRCs(shard) {
		if stripe.BlockCRC(blockOf(unit, i)) != want {
			return false
		}
	}
	return true
}
