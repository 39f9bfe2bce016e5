package volmap

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/takeover/recovery"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// LoadTries bounds the attempts to replay a log that changes meanwhile.
const LoadTries = 5

// LoadForWriting loads the map for the holder of the volume's lease. The log ends at last.
func (m *Map) LoadForWriting(ctx context.Context, view *pb.OpenVolumeReply, last layout.Seq) error {
	m.role, m.epoch = writing, layout.Epoch(view.GetVolume().GetEpoch())
	m.payloads, m.stripes.places = map[write.WriteID]*Payload{}, map[placeKey]*write.Stripe{}
	return m.loadAll(ctx, view, last)
}

// LoadSnapshot loads the map of a snapshot whose log ends at last.
func (m *Map) LoadSnapshot(ctx context.Context, view *pb.OpenVolumeReply, last layout.Seq) error {
	m.role, m.root = immutable, view.GetRoot().GetPage()
	return m.loadAll(ctx, view, last)
}

func (m *Map) loadAll(ctx context.Context, view *pb.OpenVolumeReply, last layout.Seq) error {
	r, err := m.cfg.Log.replay(ctx, view, 0)
	if err != nil {
		return err
	}
	if r.tree.Applied() != last {
		return errs.New(errs.Corrupt, "replay the log", "seq %d is missing, the log ends at %d", r.tree.Applied()+1, last)
	}
	m.install(r.tree)
	return nil
}

// LoadPrefix loads the map of a damaged volume, up to the first segment whose headers
// cannot be read. It removes such segments from view.
func (m *Map) LoadPrefix(ctx context.Context, view *pb.OpenVolumeReply) error {
	unreadable := func(s *pb.Segment) bool {
		_, err := m.cfg.Log.headerLists(ctx, layout.Seq(view.GetRoot().GetCovers()), []*pb.Segment{s})
		return err != nil
	}
	view.Segments = slices.DeleteFunc(view.Segments, unreadable)
	for _, a := range view.Ancestors {
		a.Segments = slices.DeleteFunc(a.Segments, unreadable)
	}
	r, err := m.cfg.Log.replay(ctx, view, 0)
	if err = cmp.Or(err, ctx.Err()); err == nil {
		m.install(r.tree)
	}
	return err
}

// Below reads the part of a log that precedes its unsealed segments: the segments that the
// root's map refers to, and the seqs after covers in sealed segments. It loads only the root.
func (m *Map) Below(ctx context.Context, covers layout.Seq, view *pb.OpenVolumeReply) (b recovery.Below, err error) {
	tree, err := rootTree(view.GetRoot())
	if err != nil {
		return b, err
	}
	m.install(tree)
	named, err := m.DataSegments(ctx)
	if err != nil {
		return b, err
	}
	for _, s := range named {
		b.Named = append(b.Named, s.Segment)
	}
	sealed := slices.DeleteFunc(slices.Clone(view.Segments), func(s *pb.Segment) bool { return s.Seal == nil })
	tail, err := m.cfg.Log.headersAfter(ctx, covers, 0, &pb.OpenVolumeReply{Segments: sealed})
	for _, h := range tail.durable {
		b.Sealed = append(b.Sealed, h.Seq)
	}
	return b, err
}

func (m *Map) install(tree *extent.Map) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tree = tree
}

// Refresh updates the volume's size and, for a read-only handle, applies the log up to what
// is durable now. It does nothing for a snapshot.
func (m *Map) Refresh(ctx context.Context) error { return m.refresh(ctx, false) }

func (m *Map) refresh(ctx context.Context, whole bool) error {
	return m.withFollower(ctx, "refresh", func(*follower) error {
		if m.role == immutable {
			return nil
		}
		return m.update(ctx, whole)
	})
}

// Reload replaces a map after a read that failed with cause, because its segment is gone. For a
// snapshot that helps only if the snapshot was compacted while the session was expired. Otherwise Reload
// returns cause. A writer's map stays as it is, and Reload fails if the volume has had another writer since.
func (m *Map) Reload(ctx context.Context, cause error) error {
	if m.role == following && m.cfg.Fixed {
		return errs.New(errs.Conflict, "", "the volume has changed since it was opened, and some of its earlier data is gone").
			WithHint("read a snapshot of it instead")
	}
	if m.role != immutable {
		return m.refresh(ctx, true)
	}
	if m.cfg.Reopen == nil || m.closed.Load() {
		return cause
	}
	view, err := m.cfg.Reopen(ctx)
	if err != nil || bytes.Equal(view.GetRoot().GetPage(), m.root) {
		return cause
	}
	return m.loadAll(ctx, view, m.Applied())
}

// view fetches the volume's current state.
func (m *Map) view(ctx context.Context) (*pb.OpenVolumeReply, error) {
	return m.viewFrom(ctx, m.cfg.Log.View)
}

// viewFrom fetches the volume's current state, and checks that the name still refers to it.
func (m *Map) viewFrom(ctx context.Context, fetch ViewFunc) (*pb.OpenVolumeReply, error) {
	view, err := fetch(ctx, m.name)
	if err == nil && layout.VolumeID(view.Volume.Id) != m.id {
		err = errs.New(errs.NotFound, "", "the volume was removed or rolled back, and the name refers to other data").WithHint("open it again")
	}
	return view, err
}
