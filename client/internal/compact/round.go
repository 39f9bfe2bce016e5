package compact

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/volmap"
	"strake/client/internal/writer"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// lateRounds bounds how often a round includes snapshots that were taken while it ran.
const lateRounds = 3

// Round describes one round of compaction, which empties some segments of the last Survey.
type Round struct {
	Victims     []layout.SegmentID
	Class       layout.Class      // the QoS class of its writes
	BatchBlocks layout.BlockCount // the most that one stripe holds
	FullWidth   bool              // the round fails with Frozen rather than write copies with fewer data shards
	Read        Reader
}

// round is a Round in progress.
type round struct {
	*Compactor
	Round
	result      writer.Compaction
	data, pages output
}

// Compact empties and frees the victims, or changes nothing. It returns the bytes that it copied.
// Error: Busy if a snapshot was opened or taken at the wrong moment.
func (c *Compactor) Compact(ctx context.Context, plan Round) (moved int64, err error) {
	r := c.newRound(ctx, plan)
	if plan.FullWidth {
		r.data.minK = c.cfg.Writer.Geometry().K
	}
	if err := r.finish(ctx, r.prepare(ctx)); err != nil {
		return 0, err
	}
	for _, mv := range r.result.Moves {
		moved += mv.From.Count.Bytes()
	}
	r.notePacked()
	return moved, nil
}

// notePacked records the block count of each segment that the round wrote, if the round freed no space.
// What looks like garbage in those segments is padding, which another round would only write again.
func (r *round) notePacked() {
	var freed int64
	for _, s := range r.segments {
		if slices.Contains(r.Victims, layout.SegmentID(s.Id)) {
			freed += int64(s.Stored)
		}
	}
	seals, blocks := slices.Concat(r.data.seals, r.pages.seals), slices.Concat(r.data.blocks, r.pages.blocks)
	for _, s := range seals {
		for _, shard := range s.Shards {
			freed -= int64(shard.Length)
		}
	}
	for i := 0; i < len(seals) && freed <= 0; i++ {
		r.packed[uint64(seals[i].Segment)] = blocks[i]
	}
}

func (c *Compactor) newRound(ctx context.Context, plan Round) *round {
	caller := c.cfg.Caller
	caller.Class = plan.Class
	return &round{Compactor: c, Round: plan,
		data:  output{ctx: ctx, caller: caller, lease: c.lease, avoid: c.avoid, copies: true},
		pages: output{ctx: ctx, caller: caller, lease: c.lease, avoid: c.avoid}}
}

// finish records the round, or drops its segments if preparing it has failed with err.
func (r *round) finish(ctx context.Context, err error) error {
	r.version = 0
	r.avoid = slices.Concat(r.data.failed(), r.pages.failed())
	if err != nil {
		r.cfg.Writer.Drop(slices.Concat(r.data.seals, r.pages.seals))
		return err
	}
	for _, s := range r.result.Snapshots {
		delete(r.Compactor.pages, s.Snapshot)
	}
	for _, id := range r.Victims { // they may be kept for clones
		delete(r.measured, uint64(id))
	}
	r.result.Copies, r.result.Pages = r.data.seals, r.pages.seals
	return r.cfg.Writer.Compact(ctx, &r.result)
}

// prepare writes the copies and the snapshots' new maps.
func (r *round) prepare(ctx context.Context) error {
	var data []*pb.HeldSegment
	holding, newest := map[int]bool{}, r.snapshots[r.head()-1]
	last := layout.Seq(newest.Seq)
	for _, s := range r.segments {
		switch id := layout.SegmentID(s.Id); {
		case !slices.Contains(r.Victims, id):
			continue
		case s.Map:
			r.result.ReleasedPages = append(r.result.ReleasedPages, id)
		default:
			data, last, r.result.Released = append(data, s), max(last, layout.Seq(s.LastSeq)), append(r.result.Released, id)
		}
		for i := range s.Holders {
			holding[int(s.FirstHolder+i)] = true
		}
	}
	if len(holding) > maxHolders {
		return errs.New(errs.TooLarge, "", "%d snapshots hold the segments, the limit is %d", len(holding), maxHolders)
	}
	if r.cfg.Map.Covers() < last { // the copies reuse seqs up to last, which must not be replayed
		if err := r.cfg.Writer.Checkpoint(ctx); err != nil {
			return err
		}
	}
	if err := r.copyAll(ctx, data, last); err != nil {
		return err
	}
	var snapshots []*pb.HoldingSnapshot
	for _, view := range slices.Sorted(maps.Keys(holding)) {
		snapshots = append(snapshots, r.snapshots[view])
	}
	r.result.Unused = slices.Clone(r.Victims)
	// The last snapshot in the list need not have the highest ID: a rewind of the volume makes a hidden
	// copy of an older snapshot, and that copy gets a new ID.
	lastAdded := slices.MaxFunc(r.snapshots, func(a, b *pb.HoldingSnapshot) int { return cmp.Compare(a.Id, b.Id) })
	return r.rewriteAll(ctx, snapshots, lastAdded.Id, func(context.Context, []layout.SegmentID) ([]layout.SegmentID, []volmap.Move, error) {
		return r.Victims, r.result.Moves, nil
	})
}

// copyAll copies the segments' live blocks, grouped by the oldest view (a snapshot, or the head) that
// refers to them. Copies for the head get seqs up to last.
func (r *round) copyAll(ctx context.Context, segments []*pb.HeldSegment, last layout.Seq) error {
	traces, err := r.traceAll(ctx, segments, false)
	if err != nil {
		return err
	}
	groups := map[int][]clean.Live{}
	for i := range traces {
		traces[i].eachRun(func(run clean.Live, first, _ int) { groups[first] = append(groups[first], run) })
	}
	for _, view := range slices.Sorted(maps.Keys(groups)) {
		seqs := seqRange{last: last}
		if view > 0 {
			seqs.after = layout.Seq(r.snapshots[view-1].Seq)
		}
		if view < r.head() {
			seqs.last = layout.Seq(r.snapshots[view].Seq)
		}
		slices.SortStableFunc(groups[view], func(a, b clean.Live) int { return cmp.Compare(a.Start, b.Start) })
		if err := r.copyGroup(ctx, groups[view], seqs); err != nil {
			return err
		}
	}
	return r.data.sync()
}

func (r *round) copyGroup(ctx context.Context, list []clean.Live, seqs seqRange) error {
	for len(list) > 0 {
		room, err := r.data.room(1, seqs)
		if err != nil {
			return err
		}
		var batch []clean.Live
		var blocks layout.BlockCount
		batch, blocks, list = clean.Batch(list, min(room, r.BatchBlocks))
		buf, err := r.Read(ctx, batch)
		if err != nil {
			return err
		}
		h, index := r.data.place(blocks, seqs), uint32(0)
		h.Flags = stripe.Relocation
		for _, e := range batch {
			h.Ranges = append(h.Ranges, stripe.Range{Start: e.Start, Count: uint32(e.Count), Kind: stripe.Write})
			r.result.Moves = append(r.result.Moves, volmap.Move{From: e.Extent, To: extent.Place{Segment: h.Segment, Offset: h.Offset, Shape: h.Shape, Index: index}})
			index += uint32(e.Count)
		}
		err = r.data.write(r.data.current(), h, [][]byte{buf.Bytes[:blocks.Bytes()]})
		if err == nil {
			err = clean.SameHashes(batch, buf.Bytes)
		}
		buf.Release()
		if err != nil {
			return err
		}
		if err := clean.SameSums(batch, h); err != nil {
			return err
		}
	}
	return nil
}

// change takes the segments that a map uses. It returns the segments that the map must vacate, and the
// moves that give the new locations of their blocks.
type change func(ctx context.Context, used []layout.SegmentID) (leave []layout.SegmentID, moves []volmap.Move, err error)

// rewriteAll writes new maps for some snapshots, and then for those taken after the one with
// the ID newest.
func (r *round) rewriteAll(ctx context.Context, snapshots []*pb.HoldingSnapshot, newest uint64, how change) (err error) {
	for try := 0; len(snapshots) > 0 && try <= lateRounds; try++ {
		for _, s := range snapshots {
			// A snapshot that is gone needs no map. The metadata service verifies that it is really gone.
			if err := r.rewrite(ctx, s, how); err != nil && errs.KindOf(err) != errs.NotFound {
				return errs.Wrap(err, "snapshot %d", s.Id)
			}
			newest = max(newest, s.Id)
		}
		if err := r.pages.sync(); err != nil {
			return err
		}
		if snapshots, err = r.newerSnapshots(ctx, newest); err != nil {
			return err
		}
	}
	return nil
}

// rewrite writes a snapshot's new map, unless its current map refers to none of the segments that are being
// vacated.
func (r *round) rewrite(ctx context.Context, s *pb.HoldingSnapshot, how change) error {
	return r.withSnapshot(ctx, s, func(m *volmap.Map, covered bool) error {
		used, err := m.Segments(ctx)
		if err != nil {
			return err
		}
		leave, moves, err := how(ctx, used)
		if err != nil {
			return err
		}
		needs := func(id layout.SegmentID) bool { return !covered || slices.Contains(used, id) }
		r.result.Unused = slices.DeleteFunc(r.result.Unused, needs)
		var root extent.Root
		if !covered || slices.ContainsFunc(leave, needs) {
			if _, err = m.Remap(ctx, moves); err == nil {
				root, err = m.Rewrite(ctx, leave, &pageStore{out: &r.pages})
			}
		}
		if err == nil {
			r.result.Snapshots = append(r.result.Snapshots, &pb.SnapshotMap{Snapshot: s.Id, Page: root})
		}
		return err
	})
}
