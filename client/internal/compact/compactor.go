package compact

import (
	"context"
	"math"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/fill"
	"strake/client/internal/gc/clean"
	"strake/client/internal/session"
	"strake/client/internal/volmap"
	"strake/client/internal/writer"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Config is what a Compactor works on. All fields are required.
type Config struct {
	Writer *writer.Writer
	Map    *volmap.Map // the writer's map
	Log    *volmap.Log
	Caller fill.Caller
	// MapCap bounds the memory of a snapshot's map, in bytes. Only one such map is loaded at a time.
	MapCap   int64
	ReadPage func(ctx context.Context, dst []byte, where extent.Extent) error
}

// Reader reads a batch of live blocks and verifies their checksums.
type Reader func(ctx context.Context, batch []clean.Live) (*buffer.Buffer, error)

// Compactor compacts the segments of one volume that snapshots hold.
type Compactor struct {
	cfg   Config
	lease session.Lease

	// The last listing, and the version of the volume for which it is valid; 0 means none.
	snapshots []*pb.HoldingSnapshot
	origin    *pb.HoldingSnapshot // nil unless the volume must catch up with its origin (see rebase)
	segments  []*pb.HeldSegment
	covers    layout.Seq
	stamp     uint64
	version   uint64

	measured map[uint64]measure                     // by data segment
	pages    map[uint64]map[layout.SegmentID]uint64 // by snapshot: its blocks in each map segment
	packed   map[uint64]layout.BlockCount           // see notePacked
	avoid    []layout.ServerID                      // servers that failed in the last round
}

// New returns a Compactor. It does nothing in the background.
func New(cfg Config) *Compactor {
	return &Compactor{cfg: cfg, lease: cfg.Writer.Lease(), measured: map[uint64]measure{}, pages: map[uint64]map[layout.SegmentID]uint64{},
		packed: map[uint64]layout.BlockCount{}}
}

// refresh makes the listing valid for a version of the volume.
func (c *Compactor) refresh(ctx context.Context, version uint64) error {
	if c.version == version {
		return nil
	}
	err := c.list(ctx)
	if err == nil {
		c.version = version
		c.forgetGone()
	}
	return err
}

// list fetches the snapshots and the segments that they hold. If the snapshots change between
// two pages, it starts again.
func (c *Compactor) list(ctx context.Context) error {
	c.version, c.segments = 0, nil
	for after := uint64(0); ; {
		r, err := c.lease.ListHeld(ctx, after)
		if err != nil {
			return err
		}
		if after != 0 && r.SnapshotsStamp != c.stamp {
			after, c.segments = 0, nil
			continue
		}
		c.snapshots, c.origin, c.stamp, c.covers = r.Snapshots, r.Origin, r.SnapshotsStamp, layout.Seq(r.Covers)
		c.segments = append(c.segments, r.Segments...)
		after = r.Next
		if after == 0 {
			return nil
		}
	}
}

// newerSnapshots returns the snapshots that were taken after the one with the given ID.
func (c *Compactor) newerSnapshots(ctx context.Context, id uint64) (newer []*pb.HoldingSnapshot, err error) {
	r, err := c.lease.ListHeld(ctx, math.MaxUint64)
	for _, s := range r.GetSnapshots() {
		if s.Id > id {
			newer = append(newer, s)
		}
	}
	return newer, err
}

// head returns the view of the volume's current content. A view is one of the volume's snapshots,
// identified by its index in c.snapshots, or the head, which follows the newest snapshot.
func (c *Compactor) head() int { return len(c.snapshots) }

// withView calls use with the map of a view.
func (c *Compactor) withView(ctx context.Context, view int, use func(*volmap.Map) error) error {
	if view == c.head() {
		return use(c.cfg.Map)
	}
	return c.withSnapshot(ctx, c.snapshots[view], func(m *volmap.Map, _ bool) error { return use(m) })
}

// withSnapshot loads a private copy of a snapshot's map, and calls use with it. covered is true if the
// map's root covers the whole snapshot, so that loading it replayed no stripe.
func (c *Compactor) withSnapshot(ctx context.Context, s *pb.HoldingSnapshot, use func(m *volmap.Map, covered bool) error) error {
	open, err := c.lease.SnapshotMap(ctx, s.Id)
	if err != nil {
		return err
	}
	m := volmap.New(volmap.Config{Log: c.cfg.Log, Budget: &volmap.Budget{Limit: c.cfg.MapCap}, ReadPage: c.cfg.ReadPage}, open.Volume)
	defer m.Close()
	if err := m.LoadSnapshot(ctx, open, layout.Seq(s.Seq)); err != nil {
		return err
	}
	return use(m, open.GetRoot().GetCovers() == s.Seq)
}

// holders returns the snapshots that hold a segment.
func (c *Compactor) holders(s *pb.HeldSegment) []*pb.HoldingSnapshot {
	return c.snapshots[s.FirstHolder:][:s.Holders]
}

// viewsToScan returns the views whose maps must be read to find all live blocks of a data segment. These are
// the snapshots that hold the segment, up to the first that is newer than the segment's last stripe. If
// there is no such snapshot, they are all its holders and the head. If next is set, it also returns the
// following view, which the caller needs to find the blocks that only the last of those views refers to.
func (c *Compactor) viewsToScan(s *pb.HeldSegment, next bool) (views []int) {
	end := int(s.FirstHolder + s.Holders)
	for view := int(s.FirstHolder); view < end; view++ {
		views = append(views, view)
		if c.snapshots[view].Seq < s.LastSeq {
			continue
		}
		if !next {
			return views
		}
		if view+1 < end {
			return append(views, view+1)
		}
	}
	if end == c.head() {
		views = append(views, end)
	}
	return views
}
