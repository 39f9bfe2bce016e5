package rebuild

import (
	"context"
	"iter"
	"slices"
	"sync"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
)

// operation is the state of one running job.
type operation struct {
	*job
	Work
	memory memory // buffers of the batch in flight

	written    uint64
	stripes    uint32
	crossCheck bool // the target's own blocks are checked against the other shards; see culprit.go
	disputed   bool // one of the target's blocks matches its checksums, but differs from the decoded block

	holes     map[layout.Seq][]int // blocks that could not be decoded, by stripe
	firstHole error                // why the first hole could not be decoded

	mu        sync.Mutex
	queue     []*source // guarded by mu while sources are read: order of preference, see requeue
	readBytes uint64    // guarded by mu while sources are read
	last      error     // guarded by mu while sources are read: the latest source error
}

func newOperation(b *job, w Work) *operation {
	first := uint64(b.spec.Key.Segment) % uint64(max(1, len(b.sources)))
	return &operation{job: b, Work: w, memory: memory{slabs: w.Slabs}, holes: map[layout.Seq][]int{}, queue: slices.Concat(b.sources[first:], b.sources[:first])}
}

func (t *operation) run(ctx context.Context) error {
	err := t.create()
	if errs.KindOf(err) == errs.Conflict {
		err = t.supersede(ctx, err)
	}
	if err != nil {
		return err
	}
	list, err := t.list(ctx)
	if err != nil {
		return err
	}
	if err := t.reopen(ctx); err != nil {
		return err
	}
	if err := t.fillAll(ctx, list); err != nil {
		return err
	}
	if t.inPlace && (t.stripes == 0 || t.disputed) {
		// Every block now matches its checksums, but the shard is still suspect. Any remaining damage can
		// be found only by comparing the rows.
		t.crossCheck = true
		if err := t.fillAll(ctx, list); err != nil {
			return err
		}
	}
	t.memory.release()
	if t.onlyHoles(list) {
		return t.firstHole
	}
	if err := t.verifyWritten(ctx, list); err != nil {
		return err
	}
	return t.Device.Store.Mend(t.ref(), t.seal.Last, t.targetSeal())
}

// missingBlocks counts the holes.
func (t *operation) missingBlocks() (n uint64) {
	for _, rows := range t.holes {
		n += uint64(len(rows))
	}
	return n
}

// onlyHoles reports whether no block of the shard could be decoded.
func (t *operation) onlyHoles(list []sealed) bool {
	var blocks uint64
	for _, s := range list {
		blocks += uint64(s.header.Shape.Unit / layout.BlockSize)
	}
	return blocks > 0 && t.missingBlocks() == blocks
}

// create creates the shard, or finds the one that an earlier attempt left. It does not go
// through the scheduler: the store does that itself, and would wait behind this request.
func (t *operation) create() error {
	if t.inPlace {
		_, err := t.Device.Store.Stat(t.ref())
		return err
	}
	return t.Device.Store.Create(t.spec)
}

// discard removes a new shard that was never finalized, and so never reported as rebuilt. A
// retry may go to another device, so a segment that cannot be rebuilt would otherwise take
// space on all of them. If the removal fails, a sweep removes the orphan.
func (t *operation) discard() {
	if st, err := t.Device.Store.Stat(t.ref()); err == nil && !t.inPlace && st.State == store.StateOpen {
		_ = t.Device.Store.Discard(t.ref())
	}
}

func (t *operation) fillAll(ctx context.Context, list []sealed) error {
	for part := range parts(list, recordBytes) {
		if err := t.fill(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

// fill reconstructs and writes the target's units of some stripes in batches, then makes them durable.
func (t *operation) fill(ctx context.Context, list []sealed) error {
	for batch := range parts(list, batchBytes) {
		if err := t.batch(ctx, batch); err != nil {
			return err
		}
	}
	units := make([]store.Unit, len(list))
	for i := range list {
		units[i].Header, units[i].Hashes = list[i].raw, list[i].hashes
	}
	return t.Device.Store.Record(t.ref(), units)
}

// parts splits a list. A part ends as soon as it holds `most` bytes of data or more, or has
// batchStripes stripes.
func parts(list []sealed, most int) iter.Seq[[]sealed] {
	return func(yield func([]sealed) bool) {
		from, bytes := 0, 0
		for i, s := range list {
			bytes += int(s.header.Shape.Unit) * s.header.Shape.Data.Count()
			if to := i + 1; bytes >= most || to-from == batchStripes || to == len(list) {
				if !yield(list[from:to]) {
					return
				}
				from, bytes = to, 0
			}
		}
	}
}

// batch reconstructs and writes the target's units of some stripes.
func (t *operation) batch(ctx context.Context, list []sealed) error {
	units, err := t.make(ctx, list, t.inPlace)
	if err != nil {
		return err
	}
	stripes, bytes := uint32(0), 0
	for i, u := range units {
		list[i].hashes = u.Hashes
		if u.Payload != nil {
			stripes++
			bytes += len(u.Payload) - len(u.Holes)*layout.BlockSize
		}
		if len(u.Holes) > 0 {
			t.holes[list[i].header.Seq] = u.Holes
		}
	}
	if err := t.throttle(ctx, bytes); err != nil {
		return err
	}
	t.stripes += stripes
	t.written += uint64(bytes)
	return t.Device.Store.Fill(t.ref(), units, t.Device.slots(ctx))
}

// make reconstructs the target's units of some stripes from the sources. If own is set, it also
// uses the target's existing data. The units are valid until the next call.
func (t *operation) make(ctx context.Context, list []sealed, own bool) ([]store.Unit, error) {
	batch := make([]*stripeFetch, len(list))
	target := t.spec.Key.Shard
	t.memory.release()
	for i := range list {
		batch[i] = &stripeFetch{sealed: list[i], units: make([][]byte, t.spec.Geometry.Shards())}
		if t.inPlace {
			batch[i].tried = batch[i].tried.With(target)
		}
	}
	if own {
		if err := t.readOwn(ctx, batch); err != nil {
			return nil, err
		}
	}
	if t.crossCheck {
		if err := t.correctRows(ctx, batch); err != nil {
			return nil, err
		}
	}
	if err := t.gather(ctx, batch, target); err != nil {
		return nil, err
	}
	units := make([]store.Unit, len(batch))
	for i, w := range batch {
		unit, err := t.unit(ctx, w)
		if err != nil {
			return nil, err
		}
		units[i] = store.Unit{Header: w.raw, Payload: unit, Holes: w.holes, Hashes: hashesOf(unit, w.holes)}
		if w.done {
			units[i].Hashes = hashesOf(w.units[target], nil)
		}
		t.Yield.After(len(unit))
	}
	return units, nil
}

// throttle applies the rate limit, unless the job is urgent.
func (t *operation) throttle(ctx context.Context, n int) error {
	if t.urgent {
		return ctx.Err()
	}
	return t.Pace(ctx, int64(n))
}

// unit returns the target's unit of a stripe, or nil if the unit is empty or already correct on the device.
func (t *operation) unit(ctx context.Context, w *stripeFetch) ([]byte, error) {
	target := t.spec.Key.Shard
	switch {
	case w.done || w.header.Shape.Unit == 0:
		return nil, nil
	case w.have.Has(target):
		return w.units[target], nil
	case w.have.Count() < w.needs():
		return t.salvage(ctx, w)
	}
	if err := t.encode(w, layout.Mask(0).With(target)); err != nil {
		return nil, err
	}
	if !unitMatches(w.header, target, w.units[target]) { // bad parity; other shards may decode correctly
		t.Device.record(mismatch.Unknown, blocksum.Place{ShardKey: t.spec.Key, Offset: w.header.Offset}, "rebuild: a decoded unit differs from its checksums")
		w.units[target] = nil
		return t.salvage(ctx, w)
	}
	t.keepOwnBlocks(w)
	return w.units[target], nil
}

// encode computes the units in want from the verified ones.
func (t *operation) encode(w *stripeFetch, want layout.Mask) error {
	coder, err := t.Coders.For(t.spec.Geometry)
	if err != nil {
		return err
	}
	for m := want; m != 0; m &= m - 1 {
		s, _ := m.Nth(0)
		w.units[s] = t.memory.bytes(int(w.header.Shape.Unit))
	}
	return coder.Reconstruct(w.units, w.have&^want, w.zero(), want)
}

// readOwn reads the target's existing units and marks the correct ones done. Those are not
// rewritten, but their index records are still checked.
func (t *operation) readOwn(ctx context.Context, batch []*stripeFetch) error {
	for _, w := range batch {
		n := int(w.header.Shape.Unit)
		if n == 0 {
			continue
		}
		buf := t.memory.bytes(n)
		err := t.readOwnBlocks(ctx, t.ref(), w.header.Offset, buf)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		w.done = err == nil && unitMatches(w.header, t.spec.Key.Shard, buf)
		w.ownUnreadable = errs.KindOf(err) == errs.Corrupt
		if w.done {
			w.units[t.spec.Key.Shard] = buf
		} else if err == nil {
			t.keepDamaged(w, t.spec.Key.Shard, buf)
		}
	}
	return nil
}
