package client

import (
	"cmp"
	"context"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc"
	"strake/client/internal/reader"
	"strake/client/internal/salvage"
	"strake/client/internal/session"
	"strake/client/internal/takeover"
	"strake/client/internal/volmap"
	"strake/client/internal/writer"
	"strake/client/stats"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// OpenOptions control how a volume is opened.
type OpenOptions struct {
	// Write takes the volume's lease; without it the handle reads what was
	// durable when it was opened, or at the last Refresh.
	Write bool
	// Force takes the lease from a live writer, which is fenced immediately.
	Force bool
	// Class is the QoS class of this handle's I/O; "" is the volume's default.
	Class string
	// Resumable records this writer in the cell, so that it can Resume later.
	Resumable bool
	// Resume continues the handle that had reached this position. A writer takes the
	// lease from its own earlier session without Force. Open fails with ErrConflict if
	// another writer has opened the volume since, if a write that had been acknowledged
	// is lost, or if the name refers to other data.
	Resume *Position

	salvage *Salvage // not nil: a log that can't be listed to its end is read as far as it can
}

// Open opens a volume, or a snapshot (volume@snapshot) for reading. If the previous
// writer did not close the volume, opening it for writing recovers it first; every
// flushed write is preserved.
//
// Errors: ErrNotFound, ErrLeaseHeld (names the holder), ErrUndecided (names the server
// and shard that must come back), ErrUnavailable. If ctx ends before the metadata
// service responds to an open for writing, Open takes up to 2 s longer to release any
// lease that it acquired.
func (c *Cell) Open(ctx context.Context, name string, o OpenOptions) (*Volume, error) {
	op := "open volume " + name
	n, err := layout.ParseVolumeName(name)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "%s", op)
	}
	var class layout.Class
	if o.Class != "" {
		if class, err = c.session.ClassNumber(ctx, op, o.Class); err != nil {
			return nil, err
		}
	}
	open := c.openReader
	switch {
	case n.Snapshot != "" && o.Write:
		return nil, errs.New(errs.ReadOnly, op, "a snapshot is read-only").WithHint("clone it to get a writable volume: `strake volume clone %s NAME`", name)
	case n.Snapshot != "":
		open = c.openSnapshot
	case o.Write:
		open = c.openWriter
	}
	v, err := open(ctx, n, o, class)
	if err == nil && !o.Write && o.Resume != nil {
		err = resumeReader(ctx, v, *o.Resume)
	}
	if err != nil {
		return nil, errs.Wrap(err, "%s", op)
	}
	return v, nil
}

func (c *Cell) openReader(ctx context.Context, n layout.VolumeName, o OpenOptions, class layout.Class) (*Volume, error) {
	r, err := c.takeover.ViewForReading(ctx, n)
	if r != nil && o.salvage != nil && (salvage.BeyondParity(err) || errs.KindOf(err) == errs.Undecided) { // it may never be decided
		v := c.newVolume(r.Volume, nil, class)
		return v, o.salvage.loadPrefix(ctx, v, r)
	}
	if err != nil {
		return nil, err
	}
	v := c.newVolume(r.Volume, nil, class)
	err = v.m.Follow(ctx, r)
	hung := errs.KindOf(err) == errs.Deadline && ctx.Err() == nil // a server timed out, not the caller
	if o.salvage != nil && (hung || salvage.BeyondParity(err)) {
		err = o.salvage.loadPrefix(ctx, v, r)
	}
	return v, err
}

func (c *Cell) openWriter(ctx context.Context, n layout.VolumeName, o OpenOptions, class layout.Class) (*Volume, error) {
	if err := c.enter("acquire lease", n.String(), o.Force); err != nil {
		return nil, err
	}
	defer c.leave(n.String())
	if o.Resume != nil {
		return c.resumeWriter(ctx, n, *o.Resume, class)
	}
	request := &pb.AcquireLeaseRequest{Tenant: n.Tenant, Name: n.Volume, Force: o.Force}
	if o.Resumable {
		request.Token = c.session.NewCommand()
	}
	return c.openLeased(ctx, request, class)
}

// openLeased opens a volume for writing; class 0 is the volume's own.
func (c *Cell) openLeased(ctx context.Context, request *pb.AcquireLeaseRequest, class layout.Class) (*Volume, error) {
	g, err := c.takeover.Acquire(ctx, request)
	if err != nil {
		return nil, err
	}
	v := c.newVolume(g.View.Volume, nil, class)
	if err := v.m.LoadForWriting(ctx, g.View, g.Last); err != nil {
		g.Return(ctx)
		return nil, err
	}
	v.startWriter(g)
	if err := c.adopt(v); err != nil {
		v.stopWriter(err)
		v.m.Close()
		g.Return(ctx)
		return nil, err
	}
	return v, nil
}

// startWriter makes the handle that of the lease's holder.
func (v *Volume) startWriter(g takeover.Grant) {
	c := v.cell
	v.reader.Epoch, v.reader.Fenced = g.Epoch, func(err error) { v.w.Lose(err) }
	v.w = writer.New(writer.Config{Lease: g.Lease, View: g.View, LastSeq: g.Last, Map: v.m, Class: v.class,
		Peers: c.peers, Shared: c.writing, Buffers: &c.buffers, Stats: &v.stats, ReadBlocks: v.reader.ReadBlocks,
		MemoryCap: c.cfg.MemoryCap, MapHeaders: c.cfg.Tuning.MapHeaders, CloseHeaders: c.cfg.Tuning.CloseHeaders})
	policy := gc.Policy{Interval: c.cfg.Tuning.CleanEvery}
	if c.cfg.janitor {
		policy.Interval = 0
	}
	v.gc = gc.Start(gc.Config{Policy: policy, RT: c.session.RT, Log: c.cfg.Logger, Volume: v.id, Geometry: v.w.Geometry(),
		Catalog: c.log, Map: v.m, Reader: &v.reader, Writer: v.w, Buffers: &c.buffers, OthersReading: c.peers.OthersReading,
		RoundDone: func(emptied int, _ bool) { v.stats.Cleaned.Add(uint64(emptied)) }})
}

// newVolume returns a handle whose map is not loaded yet. snapshot is nil for a volume, and
// class 0 is the volume's default.
func (c *Cell) newVolume(p *pb.Volume, snapshot *pb.Snapshot, class layout.Class) *Volume {
	c.session.NoteClass(layout.Class(p.Class), session.VolumeClass(p))
	n := layout.VolumeName{Tenant: p.Tenant, Volume: p.Name}
	if snapshot != nil {
		n = layout.VolumeName{Tenant: snapshot.Tenant, Volume: snapshot.VolumeName, Snapshot: snapshot.Name}
	}
	v := &Volume{cell: c, name: n.String(), id: layout.VolumeID(p.Id), class: cmp.Or(class, layout.Class(p.Class)), snapshot: snapshot, ended: make(chan struct{})}
	v.stats = stats.Recorder{Meter: c.cfg.Meter, Trace: c.cfg.Trace, ID: v.id, Name: v.name, ClassName: c.session.ClassName}
	v.m = volmap.New(volmap.Config{Log: c.log, Budget: &c.maps, ReadPage: v.readPage}, p)
	v.reader = reader.Reader{Shared: c.reading, Stats: &v.stats, Map: v.m, ID: v.id, Name: v.name, Class: v.class,
		Tenant: layout.TenantOf(p.Tenant), K: uint8(p.GetGeometry().GetK()), Immutable: snapshot != nil}
	return v
}

// fetch reads an extent from the chunk servers, in the handle's class.
func (v *Volume) fetch(ctx context.Context, dst []byte, e extent.Extent) error {
	return v.reader.Fetch(ctx, v.class, buffer.Vec{dst}, []reader.Piece{{Extent: e}})
}

func (v *Volume) readPage(ctx context.Context, dst []byte, where extent.Extent) error {
	err := v.fetch(ctx, dst, where)
	if err == nil {
		v.stats.MapPages.Add(1)
	}
	return err
}
