package session

import (
	"context"
	"time"

	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

const (
	// AllocateTimeout limits one AllocateSegments call. The metadata leader creates shards
	// on k+m servers during the call, and tries other servers if some fail.
	AllocateTimeout = 20 * time.Second
	sealTimeout     = 10 * time.Second
	moveTimeout     = time.Second
	// BarrierTimeout is how long the metadata service waits for a writer to flush for a snapshot.
	BarrierTimeout = 5 * time.Second
	// CleanupTimeout limits a call that cleans up after the caller's context has ended.
	CleanupTimeout = 2 * time.Second
)

// Lease is the right to write one volume in one epoch.
type Lease struct {
	Session   *Session
	SessionID layout.SessionID // the session that acquired it; Session may have a newer one
	Volume    layout.VolumeID
	Epoch     layout.Epoch
	Token     uint64 // identifies a resumable writer
}

// Allocate asks for new segments.
func (l Lease) Allocate(ctx context.Context, a *write.Allocation) ([]write.Segment, error) {
	s := l.Session
	request := &pb.AllocateSegmentsRequest{
		Command: s.NewCommand(), Session: uint64(l.SessionID), Volume: uint64(l.Volume), Epoch: uint64(l.Epoch),
		Map: a.Map, Cleaning: a.Cold, Copies: a.Copies, Count: uint32(a.Count), Ahead: uint32(a.Ahead), ShardLength: uint64(a.MinLength), Urgent: a.Urgent,
		AnyGeometry: true, Wide: a.Wide,
	}
	for _, id := range a.Avoid {
		request.AvoidServers = append(request.AvoidServers, uint64(id))
	}
	ctx, cancel := s.RT.WithTimeout(ctx, AllocateTimeout)
	defer cancel()
	r, err := DoWithin(ctx, s.Meta, AllocateTimeout, pb.MetaClient.AllocateSegments, request)
	if err != nil {
		return nil, errs.Wrap(err, "allocate segments")
	}
	var list []write.Segment
	for _, segment := range s.Places.Learn(r.Segments, r.Servers) {
		granted := segment.Granted()
		granted.Width = int(r.Width)
		list = append(list, granted)
	}
	return list, nil
}

// Seal records seals in the metadata service.
func (l Lease) Seal(ctx context.Context, seals ...stripe.Seal) error {
	request := &pb.SealSegmentsRequest{Command: l.Session.NewCommand(), Volume: uint64(l.Volume), Epoch: uint64(l.Epoch)}
	for _, s := range seals {
		request.Seals = append(request.Seals, SealToPB(s))
	}
	ctx, cancel := l.Session.RT.WithTimeout(ctx, sealTimeout)
	defer cancel()
	_, err := Do(ctx, l.Session.Meta, pb.MetaClient.SealSegments, request)
	return err
}

// RequestMove asks for permission to fail over from a slow server. The cell limits the
// rate of such failovers; after a refusal, retry says when to ask again.
func (l Lease) RequestMove(ctx context.Context, server layout.ServerID) (granted bool, retry time.Duration) {
	ctx, cancel := l.Session.RT.WithTimeout(ctx, moveTimeout)
	defer cancel()
	request := &pb.RequestMoveRequest{Session: uint64(l.SessionID), Volume: uint64(l.Volume), Epoch: uint64(l.Epoch), Server: uint64(server)}
	r, err := DoWithin(ctx, l.Session.Meta, moveTimeout, pb.MetaClient.RequestMove, request)
	if err != nil {
		return false, moveTimeout
	}
	return r.Granted, time.Duration(r.RetryMs) * time.Millisecond
}

// Release returns the lease of a volume whose log ends at last and is fully sealed.
func (l Lease) Release(ctx context.Context, last layout.Seq) error {
	return l.release(ctx, uint64(last), false)
}

// Abandon drops the lease and leaves the volume to be recovered, as the end of the
// session would. Otherwise a failed takeover or close would block other writers for as
// long as this process runs. It is best effort, runs even if ctx has ended, and does not
// affect the lease of a later epoch.
func (l Lease) Abandon(ctx context.Context) {
	ctx, cancel := l.Session.RT.WithTimeout(context.WithoutCancel(ctx), CleanupTimeout)
	defer cancel()
	_ = l.release(ctx, 0, true)
}

func (l Lease) release(ctx context.Context, last uint64, abandon bool) error {
	_, err := Do(ctx, l.Session.Meta, pb.MetaClient.ReleaseLease, &pb.ReleaseLeaseRequest{Command: l.Session.NewCommand(),
		Session: uint64(l.SessionID), Volume: uint64(l.Volume), Epoch: uint64(l.Epoch), LastSeq: last, Abandon: abandon})
	return err
}
