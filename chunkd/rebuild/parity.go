package rebuild

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/pb"
)

// ShardCheck is what CheckParity found in one shard. A row is the blocks at one offset in all shards, and
// its culprit is the one block that makes it inconsistent; see culprit.go.
type ShardCheck struct {
	Shard    *pb.ShardRef
	Corrupt  bool     // it returned data that fails its checksums
	Wrong    Mismatch // stripes in which this shard is the culprit of a wrong row; a repair corrects them
	Mismatch          // for a parity shard, the stripes in which it disagrees with the data, and either may be wrong
}

// Mismatch counts the stripes of a shard that have a wrong row.
type Mismatch struct {
	Stripes int
	First   layout.Seq
	At      layout.ShardOffset // offset of the first wrong row
	last    layout.Seq
}

// add records a wrong row. The rows of a stripe must be added consecutively.
func (m *Mismatch) add(seq layout.Seq, at layout.ShardOffset) {
	if m.Stripes == 0 {
		m.First, m.At = seq, at
	}
	if m.Stripes == 0 || seq != m.last {
		m.Stripes++
	}
	m.last = seq
}

// CheckParity reads all of r's sources, and checks that each row's parity is the encoding of its
// data. For a wrong row it finds the wrong block if it can. It writes nothing, paces its reads with
// w.Pace and reports the number of parity bytes that it has checked through the compared callback. After an
// error it returns its findings so far, and whether a source had moved.
func (w Work) CheckParity(ctx context.Context, r *pb.RebuildShard, compared func(bytes uint64)) (checks []ShardCheck, moved bool, err error) {
	b, err := jobOf(r)
	if err != nil {
		return nil, false, err
	}
	t := newOperation(b, w)
	defer t.memory.release()
	byShard := make([]ShardCheck, t.spec.Geometry.Shards())
	list, err := t.list(ctx)
	for batch := range parts(list, batchBytes) {
		if err != nil {
			break
		}
		err = t.compareBatch(ctx, batch, byShard, compared)
	}
	for _, src := range t.sources {
		check := byShard[src.ref.Shard]
		check.Shard, check.Corrupt = RefToPB(src.ref, src.device), src.corrupt
		checks = append(checks, check)
	}
	why := errs.KindOf(t.last)
	return checks, err != nil && (why == errs.NotHere || why == errs.StaleGeneration), err
}

// compareBatch checks the rows of some stripes. It skips a stripe with a corrupt unit, which must be
// repaired first. It fails if a source does not answer, because a verdict needs the whole row.
func (t *operation) compareBatch(ctx context.Context, list []sealed, byShard []ShardCheck, compared func(uint64)) error {
	batch := make([]*stripeFetch, len(list))
	var bytes int64
	t.memory.release()
	for i := range list {
		batch[i] = &stripeFetch{sealed: list[i], units: make([][]byte, t.spec.Geometry.Shards())}
		bytes += int64(list[i].header.Shape.Unit) * int64(list[i].header.Participants().Count())
	}
	if err := t.Pace(ctx, bytes); err != nil {
		return err
	}
	if err := t.readAll(ctx, batch); err != nil {
		return err
	}
	for _, w := range batch {
		switch missing := w.header.Participants() &^ w.present(); {
		case w.header.Shape.Unit == 0:
		case missing.Count() > w.damaged():
			return errs.New(errs.Unavailable, "", "stripe %d of segment %d: not all shards can be read (last: %v)", w.header.Seq, w.header.Segment, t.last).
				WithHint("bring back the servers that hold its shards")
		case missing == 0:
			if err := t.compare(w, byShard); err != nil {
				return err
			}
			compared(uint64(w.header.Shape.Unit) * uint64(t.spec.Geometry.M))
		}
	}
	return nil
}

// compare checks a stripe's rows, and counts the stripe against each shard that a wrong row implicates.
func (t *operation) compare(w *stripeFetch, byShard []ShardCheck) error {
	faults, differing, err := t.rowFaults(w)
	h := w.header
	for _, f := range faults {
		at := blocksum.Place{ShardKey: layout.ShardKey{Segment: h.Segment, Shard: f.culprit}, Offset: h.Offset}.Plus(f.row)
		if f.right != nil {
			byShard[f.culprit].Wrong.add(h.Seq, at.Offset)
			t.Device.record(mismatch.Stored, at, "deep scrub: the other shards contradict the block")
			continue
		}
		for s := range layout.ShardIndex(len(byShard)) {
			if differing.Has(s) {
				byShard[s].Mismatch.add(h.Seq, at.Offset)
			}
		}
		at.Shard, _ = differing.Nth(0)
		t.Device.record(mismatch.Unknown, at, "deep scrub: data and parity disagree, and either may be wrong")
	}
	return err
}
