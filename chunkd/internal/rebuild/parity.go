package rebuild

import (
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// ShardCheck is what CheckParity found in one shard.
type ShardCheck struct {
	Shard   *pb.ShardRef
	Corrupt bool // it returned data that fails its checksums
	Mismatch
}

// Mismatch counts a parity shard's stripes that do not match their data.
type Mismatch struct {
	Stripes int
	First   layout.Seq
	At      layout.ShardOffset // of the first
}

// CheckParity reads the data shards among r's sources, encodes them again and compares the
// result with the parity checksums in the headers. It writes nothing, paces its reads with
// w.Pace and passes the bytes of parity that it has compared to compared. After an error it
// returns what it had found, and whether a source had moved.
func (w Work) CheckParity(ctx context.Context, r *pb.RebuildShard, compared func(bytes uint64)) (checks []ShardCheck, moved bool, err error) {
	b, err := jobOf(r)
	if err != nil {
		return nil, false, err
	}
	t := newOperation(b, w)
	defer t.memory.release()
	mismatches := make([]Mismatch, t.spec.Geometry.Shards())
	list, err := t.list(ctx)
	for batch := range parts(list, batchBytes) {
		if err != nil {
			break
		}
		err = t.compareBatch(ctx, batch, mismatches, compared)
	}
	for _, src := range t.sources {
		checks = append(checks, ShardCheck{RefToPB(src.ref, src.device), src.corrupt, mismatches[src.ref.Shard]})
	}
	why := errs.KindOf(t.last)
	return checks, err != nil && (why == errs.NotHere || why == errs.StaleGeneration), err
}

// compareBatch checks the parity of some stripes. If corrupt data prevents reading the batch, it
// checks the stripes one by one and skips the corrupt ones. It fails if a source is unresponsive.
func (t *operation) compareBatch(ctx context.Context, list []sealed, mismatches []Mismatch, compared func(uint64)) error {
	batch := make([]*stripeFetch, len(list))
	var bytes int64
	parity := t.spec.Geometry.ParityMask()
	t.memory.release()
	for i := range list {
		// Mark parity as tried, so that only data shards are read.
		batch[i] = &stripeFetch{sealed: list[i], units: make([][]byte, t.spec.Geometry.Shards()), tried: parity}
		bytes += int64(list[i].header.Shape.Unit) * int64(list[i].header.Shape.Data.Count())
	}
	if err := t.Pace(ctx, bytes); err != nil {
		return err
	}
	if err := t.gather(ctx, batch, layout.MaxShards); err != nil {
		if ctx.Err() != nil || !slices.ContainsFunc(t.sources, func(src *source) bool { return src.corrupt }) ||
			slices.ContainsFunc(t.sources, func(src *source) bool { return src.failed }) {
			return err
		}
		if len(list) == 1 {
			return nil // it can't be compared before its shard is repaired
		}
		for i := range list {
			if err := t.compareBatch(ctx, list[i:i+1], mismatches, compared); err != nil {
				return err
			}
		}
		return nil
	}
	for _, w := range batch {
		if w.header.Shape.Unit == 0 {
			continue
		}
		if err := t.compare(w, mismatches); err != nil {
			return err
		}
		compared(uint64(w.header.Shape.Unit) * uint64(t.spec.Geometry.M))
	}
	return nil
}

// compare encodes a stripe's data again and counts the parity units that differ
// from what its header says.
func (t *operation) compare(w *stripeFetch, mismatches []Mismatch) error {
	parity := t.spec.Geometry.ParityMask()
	if err := t.encode(w, parity); err != nil {
		return err
	}
	for m := parity; m != 0; m &= m - 1 {
		s, _ := m.Nth(0)
		if unitMatches(w.header, s, w.units[s]) {
			continue
		}
		o := &mismatches[s]
		o.Stripes++
		if o.Stripes == 1 {
			o.First, o.At = w.header.Seq, w.header.Offset
		}
	}
	return nil
}
