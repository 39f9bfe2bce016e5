package client

import (
	"context"

	"strake/client/internal/salvage"
	"strake/client/internal/session"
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
		open = c.openFrozen
	case o.Write:
		open = c.openWriter
	}
	v, err := open(ctx, n, o)
	if err == nil && !o.Write && o.Resume != nil {
		err = resumeReader(ctx, v, *o.Resume)
	}
	if err != nil {
		return nil, errs.Wrap(err, "%s", op)
	}
	if class != 0 {
		v.class = class
	}
	return v, nil
}

func (c *Cell) openReader(ctx context.Context, n layout.VolumeName, o OpenOptions) (*Volume, error) {
	r, err := c.takeover.ViewForReading(ctx, n)
	if r != nil && o.salvage != nil && (salvage.BeyondParity(err) || errs.KindOf(err) == errs.Undecided) { // it may never be decided
		v := c.newVolume(r.Volume)
		return v, o.salvage.loadPrefix(ctx, v, r)
	}
	if err != nil {
		return nil, err
	}
	v := c.newVolume(r.Volume)
	err = v.follow(ctx, n, r)
	hung := errs.KindOf(err) == errs.Deadline && ctx.Err() == nil // a server's silence, not the caller's hurry
	if o.salvage != nil && (hung || salvage.BeyondParity(err)) {
		err = o.salvage.loadPrefix(ctx, v, r)
	}
	return v, err
}

func (c *Cell) openWriter(ctx context.Context, n layout.VolumeName, o OpenOptions) (*Volume, error) {
	if err := c.enter("acquire lease", n.String(), o.Force); err != nil {
		return nil, err
	}
	defer c.leave(n.String())
	if o.Resume != nil {
		return c.resumeWriter(ctx, n, *o.Resume)
	}
	request := &pb.AcquireLeaseRequest{Tenant: n.Tenant, Name: n.Volume, Force: o.Force}
	if o.Resumable {
		request.Token = newCommand()
	}
	return c.openLeased(ctx, request, 0)
}

// openLeased opens a volume for writing; class 0 is the volume's own.
func (c *Cell) openLeased(ctx context.Context, request *pb.AcquireLeaseRequest, class layout.Class) (*Volume, error) {
	g, err := c.takeover.Acquire(ctx, request)
	if err != nil {
		return nil, err
	}
	v := c.newVolume(g.View.Volume)
	if class != 0 {
		v.class = class
	}
	if err := v.loadAll(ctx, g.View, g.Last); err != nil {
		g.Return(ctx)
		return nil, err
	}
	v.startWriter(lease{g.Lease, c}, g.Last, g.View)
	if err := c.adopt(v); err != nil {
		v.stop(err)
		c.maps.forget(v)
		g.Return(ctx)
		return nil, err
	}
	return v, nil
}

// view asks for what a reader needs: root, cuts and the segments to replay.
func (c *Cell) view(ctx context.Context, n layout.VolumeName) (*pb.OpenVolumeReply, error) {
	r, err := call(ctx, c, "open volume", func(ctx context.Context, m pb.MetaClient) (*pb.OpenVolumeReply, error) {
		return m.OpenVolume(ctx, &pb.OpenVolumeRequest{Session: uint64(c.session.ID()), Tenant: n.Tenant, Name: n.Volume})
	})
	if err == nil {
		c.session.Places.Learn(r.Segments, r.Servers)
	}
	return r, err
}

// volumeCatalog implements takeover.Catalog.
type volumeCatalog struct{ *Cell }

func (c volumeCatalog) View(ctx context.Context, n layout.VolumeName) (*pb.OpenVolumeReply, error) {
	return c.view(ctx, n)
}

func (c volumeCatalog) Volume(ctx context.Context, id layout.VolumeID) (*pb.Volume, error) {
	r, err := session.Call(ctx, c.session, "look up the volume", pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Id: uint64(id)})
	return r.GetVolume(), err
}

func (c *Cell) newVolume(p *pb.Volume) *Volume {
	v := &Volume{
		cell: c, id: layout.VolumeID(p.Id), class: layout.Class(p.Class), tenant: layout.TenantOf(p.Tenant),
		name:     layout.VolumeName{Tenant: p.Tenant, Volume: p.Name}.String(),
		geometry: layout.Geometry{K: uint8(p.GetGeometry().GetK()), M: uint8(p.GetGeometry().GetM())},
		ended:    make(chan struct{}),
	}
	c.session.NoteClass(v.class, className(p))
	v.size.Store(int64(p.SizeBytes))
	return v
}
