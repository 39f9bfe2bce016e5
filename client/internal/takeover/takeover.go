package takeover

import (
	"context"
	"slices"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe/build"
	"strake/proto/transport"
)

// Catalog looks up volumes in the metadata service.
type Catalog interface {
	View(ctx context.Context, n layout.VolumeName) (*pb.OpenVolumeReply, error)
	Volume(ctx context.Context, id layout.VolumeID) (*pb.Volume, error)
}

// Chunks calls chunk servers.
type Chunks interface {
	// DoWithin sends a data call and waits at most d for its reply.
	DoWithin(ctx context.Context, d time.Duration, to peers.Target, call *transport.Call) error
	// Fence passes each reply of a fence request to each, until that returns an error.
	Fence(ctx context.Context, server layout.ServerID, request *pb.FenceRequest, each func(*pb.FenceReply) error) error
}

// Manager takes over volumes for one session. It is safe for concurrent use.
type Manager struct {
	Session *session.Session
	Catalog Catalog
	Chunks  Chunks
	Builder *build.Builder
	Coders  *erasure.Set
	// RecoverApart calls Recover under a separate session, so that closing the session frees the lease even
	// after a failure.
	RecoverApart func(ctx context.Context, id layout.VolumeID) error
	// Reserve keeps this process from opening a volume for writing until release is called.
	// It fails with LeaseHeld if the process has the volume open.
	Reserve func(n layout.VolumeName) (release func(), err error)
	// Decided, if not nil, is called with the result of each of a recovery's attempts to reach a decision.
	Decided func(l session.Lease, in *recovery.Input, plan *recovery.Plan, err error)
}

// Grant is the lease of a volume that has been recovered, or needed no recovery.
type Grant struct {
	session.Lease
	View *pb.OpenVolumeReply // after the recovery
	Last layout.Seq          // where the log ends
}

// Acquire takes a volume's lease and recovers the volume if necessary. It sets the request's
// command and session.
func (m *Manager) Acquire(ctx context.Context, request *pb.AcquireLeaseRequest) (Grant, error) {
	l, granted, err := m.leaseAfterRecovery(ctx, request)
	if err != nil {
		return Grant{}, err
	}
	g := Grant{l, granted.Open, layout.Seq(granted.LastSeq)}
	if granted.Clean {
		return g, nil
	}
	if g.Last, err = m.newRecovery(l, granted).run(ctx); err == nil {
		g.View, err = m.viewAgain(ctx, l, granted.Open.Volume)
	}
	if err != nil {
		l.Abandon(ctx)
	}
	return g, err
}

// viewAgain fetches a volume's view after its recovery.
func (m *Manager) viewAgain(ctx context.Context, l session.Lease, v *pb.Volume) (*pb.OpenVolumeReply, error) {
	view, err := m.Catalog.View(ctx, layout.VolumeName{Tenant: v.Tenant, Volume: v.Name})
	switch {
	case err != nil:
	case view.Volume.Id != v.Id: // renamed or rolled back
		err = errs.New(errs.StaleEpoch, "", "another volume took the name while it was being recovered").WithHint("open it again")
	case layout.Epoch(view.Volume.Epoch) != l.Epoch: // the map would show a later writer's stripes
		err = errs.New(errs.StaleEpoch, "", "epoch %d took the volume over while it was being recovered", view.Volume.Epoch)
	}
	return view, err
}

// Return releases a lease under which nothing was written, as a best effort.
func (g Grant) Return(ctx context.Context) {
	ctx, cancel := g.Session.RT.WithTimeout(context.WithoutCancel(ctx), session.CleanupTimeout)
	defer cancel()
	if g.Release(ctx, g.Last) != nil {
		g.Abandon(ctx)
	}
}

// Recover recovers a volume that has no writer and releases the lease again. It returns the
// log's last seq and the number of sealed segments after the newest map root.
func (m *Manager) Recover(ctx context.Context, id layout.VolumeID) (last layout.Seq, sealed int, err error) {
	g, err := m.Acquire(ctx, &pb.AcquireLeaseRequest{Volume: uint64(id)})
	if err != nil {
		return 0, 0, err
	}
	for _, s := range g.View.Segments {
		if s.Seal != nil {
			sealed++
		}
	}
	return g.Last, sealed, errs.Wrap(g.Release(ctx, g.Last), "release the lease")
}

// Evict takes a volume from its writer, or without force only from a janitor, and leaves it
// recovered and without a writer.
func (m *Manager) Evict(ctx context.Context, n layout.VolumeName, force bool) error {
	g, err := m.Acquire(ctx, &pb.AcquireLeaseRequest{Tenant: n.Tenant, Name: n.Volume, Force: force})
	if err != nil {
		return err
	}
	if err = g.Release(ctx, g.Last); err != nil {
		g.Abandon(ctx)
	}
	return err
}

// ViewForReading fetches a volume's view, after recovering the volume if its writer is gone.
// If that recovery fails, it returns the earlier view with the error.
func (m *Manager) ViewForReading(ctx context.Context, n layout.VolumeName) (*pb.OpenVolumeReply, error) {
	view, err := m.Catalog.View(ctx, n)
	if err != nil {
		return nil, err
	}
	if !orphaned(view) {
		return view, nil
	}
	if err := m.recoverOrphan(ctx, view); err != nil {
		return view, err
	}
	if view, err = m.Catalog.View(ctx, n); err != nil {
		return nil, err
	}
	return view, nil
}

// orphaned reports whether a volume has unsealed data segments and no writer.
func orphaned(view *pb.OpenVolumeReply) bool {
	return view.Volume.HolderSession == 0 && slices.ContainsFunc(view.Segments, func(s *pb.Segment) bool { return s.Seal == nil && !s.Map })
}

func (m *Manager) recoverOrphan(ctx context.Context, view *pb.OpenVolumeReply) error {
	if err := m.RecoverApart(ctx, layout.VolumeID(view.Volume.Id)); errs.KindOf(err) != errs.LeaseHeld {
		return err
	}
	return nil // the volume has a writer again
}

// leaseAfterRecovery is like lease, but waits for another client's recovery to end. Janitors,
// which name their volume by its ID, do not wait.
func (m *Manager) leaseAfterRecovery(ctx context.Context, request *pb.AcquireLeaseRequest) (session.Lease, *pb.AcquireLeaseReply, error) {
	n := layout.VolumeName{Tenant: request.Tenant, Volume: request.Name}
	for deadline := m.Session.RT.Now().Add(recoveryTimeout); ; {
		l, granted, err := m.lease(ctx, request)
		if errs.KindOf(err) != errs.LeaseHeld || request.Name == "" || !m.awaitRecovery(ctx, n, deadline) {
			return l, granted, err
		}
	}
}

// lease asks for a volume's lease.
func (m *Manager) lease(ctx context.Context, request *pb.AcquireLeaseRequest) (session.Lease, *pb.AcquireLeaseReply, error) {
	request.Command, request.Session = m.Session.NewCommand(), uint64(m.Session.ID())
	granted, err := session.Call(ctx, m.Session, "acquire lease", pb.MetaClient.AcquireLease, request)
	switch errs.KindOf(err) {
	case errs.OK:
		m.Session.Places.Learn(granted.Open.Segments, granted.Open.Servers)
		return m.leaseOf(request, granted), granted, nil
	case errs.Canceled, errs.Deadline, errs.Unavailable:
		m.abandonUnanswered(ctx, request)
	}
	return session.Lease{}, nil, err
}

func (m *Manager) leaseOf(request *pb.AcquireLeaseRequest, granted *pb.AcquireLeaseReply) session.Lease {
	return session.Lease{Session: m.Session, SessionID: layout.SessionID(request.Session),
		Volume: layout.VolumeID(granted.Open.Volume.Id), Epoch: layout.Epoch(granted.Epoch), Token: granted.Token}
}

// abandonUnanswered abandons a lease that an unanswered request may have acquired. The
// session would otherwise hold it as long as the process lives. It repeats the idempotent command to learn
// the lease's epoch.
func (m *Manager) abandonUnanswered(ctx context.Context, request *pb.AcquireLeaseRequest) {
	ctx, cancel := m.Session.RT.WithTimeout(context.WithoutCancel(ctx), session.CleanupTimeout)
	defer cancel()
	if granted, err := session.Do(ctx, m.Session.Meta, pb.MetaClient.AcquireLease, request); err == nil {
		m.leaseOf(request, granted).Abandon(ctx)
	}
}
