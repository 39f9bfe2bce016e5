package volume

import (
	"context"

	"strake/client/internal/gc"
	"strake/client/internal/salvage"
	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/client/internal/volmap"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// OpenReader opens a volume for reading what is durable now.
func (s *Set) OpenReader(ctx context.Context, n layout.VolumeName, flow Flow) (*Handle, error) {
	view, err := s.Takeover.ViewForReading(ctx, n)
	// A file system reads only blocks that were flushed, so it need not know where the log ends.
	endUnknown := errs.KindOf(err) == errs.Undecided || salvage.BeyondParity(err)
	if err != nil && !(flow.Dense && view != nil && endUnknown) {
		return nil, err
	}
	h := s.newHandle(view.Volume, nil, flow)
	h.damageState.unrecovered = err != nil || view.Volume.Undecided != ""
	return h, h.load(ctx, func() error { return h.Map.Follow(ctx, view) })
}

// OpenDamaged is OpenReader for a volume whose log may be unreadable or undecidable. In that
// case the handle shows only a prefix of the log, and cut points to its last seq.
func (s *Set) OpenDamaged(ctx context.Context, n layout.VolumeName, flow Flow) (h *Handle, cut *uint64, err error) {
	view, err := s.Takeover.ViewForReading(ctx, n)
	if view == nil {
		return nil, nil, err
	}
	h = s.newHandle(view.Volume, nil, flow)
	viewErr := err
	err = h.load(ctx, func() error {
		err, stuck := viewErr, errs.KindOf(viewErr) == errs.Undecided
		if err == nil {
			err = h.Map.Follow(ctx, view)
			stuck = errs.KindOf(err) == errs.Deadline && !task.Expired(ctx, s.Session.RT) // a server timed out, not the caller
		}
		if stuck || salvage.BeyondParity(err) {
			if err = h.Map.LoadPrefix(ctx, view); err == nil {
				cut = new(uint64(h.Map.Applied()))
			}
		}
		return err
	})
	return h, cut, err
}

// OpenSnapshot opens a snapshot and pins it in the session. Segments may be sealed or moved
// while their headers are read, so it tries again with a fresh view.
func (s *Set) OpenSnapshot(ctx context.Context, request *pb.OpenSnapshotRequest, flow Flow) (*Handle, error) {
	return s.openSnapshot(ctx, request, flow, (*volmap.Map).LoadSnapshot)
}

// OpenDamagedSnapshot is OpenDamaged for a snapshot.
func (s *Set) OpenDamagedSnapshot(ctx context.Context, request *pb.OpenSnapshotRequest, flow Flow) (h *Handle, cut *uint64, err error) {
	if h, err = s.OpenSnapshot(ctx, request, flow); !salvage.BeyondParity(err) {
		return h, nil, err
	}
	h, err = s.openSnapshot(ctx, request, flow, func(m *volmap.Map, ctx context.Context, view *pb.OpenVolumeReply, last layout.Seq) error {
		err := m.LoadSnapshot(ctx, view, last)
		if salvage.BeyondParity(err) {
			if err = m.LoadPrefix(ctx, view); err == nil {
				cut = new(uint64(m.Applied()))
			}
		}
		return err
	})
	return h, cut, err
}

func (s *Set) openSnapshot(ctx context.Context, request *pb.OpenSnapshotRequest, flow Flow,
	load func(*volmap.Map, context.Context, *pb.OpenVolumeReply, layout.Seq) error) (*Handle, error) {
	for try := 1; ; try++ {
		r, err := s.Session.Pin(ctx, request)
		if err != nil {
			return nil, err
		}
		h := s.newHandle(r.Open.Volume, r.Snapshot, flow)
		err = h.load(ctx, func() error { return load(h.Map, ctx, r.Open, layout.Seq(r.Snapshot.Seq)) })
		if err == nil {
			return h, nil
		}
		s.Session.Unpin(ctx, r.Snapshot.Id)
		if try == volmap.LoadTries || ctx.Err() != nil || h.Index && flow.Plain {
			return nil, err
		}
	}
}

// WriteOptions says how a volume is opened for writing. See client.OpenOptions.
type WriteOptions struct {
	Flow
	Force, Resumable bool
	Resume           *Position
}

// OpenWriter takes a volume's lease, recovers the volume if necessary, and opens it.
func (s *Set) OpenWriter(ctx context.Context, n layout.VolumeName, o WriteOptions) (*Handle, error) {
	release, err := s.reserve("acquire lease", n, o.Force)
	if err != nil {
		return nil, err
	}
	defer release()
	if o.Resume != nil {
		return s.resumeWriter(ctx, n, *o.Resume, o.Flow)
	}
	request := &pb.AcquireLeaseRequest{Tenant: n.Tenant, Name: n.Volume, Force: o.Force, Files: o.Dense}
	if o.Resumable {
		request.Token = s.Session.NewCommand()
	}
	return s.openLeased(ctx, request, o.Flow)
}

func (s *Set) openLeased(ctx context.Context, request *pb.AcquireLeaseRequest, flow Flow) (*Handle, error) {
	g, err := s.Takeover.Acquire(ctx, request)
	if err != nil {
		return nil, err
	}
	h := s.newHandle(g.View.Volume, nil, flow)
	if err := h.load(ctx, func() error { return h.Map.LoadForWriting(ctx, g.View, g.Last) }); err != nil {
		g.Return(ctx)
		return nil, err
	}
	h.startWriter(g)
	old, err := s.register(h)
	if err != nil {
		h.stopWriter(err)
		h.unload()
		g.Return(ctx)
		return nil, err
	}
	if old != nil {
		old.Writer.Lose(errs.New(errs.LeaseLost, "write "+h.Name, "the volume was opened again, with Force"))
	}
	return h, nil
}

// Collect opens a volume that has no writer, collects its garbage in the background class,
// and closes it.
func (s *Set) Collect(ctx context.Context, id layout.VolumeID) (gc.Report, error) {
	h, err := s.openLeased(ctx, &pb.AcquireLeaseRequest{Volume: uint64(id), Hidden: true}, Flow{Class: layout.ClassBackground})
	if err != nil {
		return gc.Report{}, errs.Wrap(err, "open volume %d", id)
	}
	r, err := h.GC.Collect(ctx)
	timeout := closeTimeout
	if ctx.Err() != nil { // the server is stopping, possibly because its cell is gone
		timeout = session.CleanupTimeout
	}
	ctx, cancel := s.Session.RT.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	if closeErr := h.Close(ctx); err == nil {
		return r, closeErr
	}
	return r, errs.Wrap(err, "clean %s", h.Name)
}

// Below reads the part of a volume's log that precedes its unsealed segments. It does not wait for servers
// that are down, because the calling recovery has already waited for them.
func (s *Set) Below(ctx context.Context, covers layout.Seq, view *pb.OpenVolumeReply) (recovery.Below, error) {
	h := s.newHandle(view.Volume, nil, Flow{})
	defer s.qos.Release(h.qos)
	defer h.Map.Close()
	h.Reader.Salvage = true
	return h.Map.Below(ctx, covers, view)
}
