package session

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// pinBackoff spaces the attempts to pin a snapshot in a new session.
var pinBackoff = task.Backoff{First: 50 * time.Millisecond, Max: 2 * time.Second}

// pins counts the open handles of each snapshot. The metadata service keeps a pinned
// snapshot's data even if the snapshot is removed, but it knows only one pin per session.
type pins struct {
	mu        sync.Mutex // guards all below
	handles   map[uint64]int
	unpinning map[uint64]chan struct{} // CloseSnapshot calls in flight; closed when they end
	unpins    uint64                   // how many such calls have started
}

// hold counts a handle. The caller holds mu.
func (p *pins) hold(id uint64) {
	if p.handles == nil {
		p.handles, p.unpinning = map[uint64]int{}, map[uint64]chan struct{}{}
	}
	p.handles[id]++
}

// releaseUnused releases the pins that have no handle, which a lost message or an outage can leave behind.
func (s *Session) releaseUnused(ids []uint64) {
	p := &s.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range ids {
		if p.handles[id] == 0 && p.unpinning[id] == nil {
			p.hold(id)
			s.Go(func(ctx context.Context) { s.Unpin(ctx, id) })
		}
	}
}

// Pin opens a snapshot and keeps it until a matching call of Unpin.
//
// The CloseSnapshot call for another handle may be applied after this OpenSnapshot, even
// if it started earlier. If such a call may have overlapped, Pin waits for it and pins again.
func (s *Session) Pin(ctx context.Context, request *pb.OpenSnapshotRequest) (*pb.OpenSnapshotReply, error) {
	p := &s.pins
	p.mu.Lock()
	unpins, quiet := p.unpins, len(p.unpinning) == 0
	p.mu.Unlock()
	r, err := s.openSnapshot(ctx, request)
	if err != nil {
		return nil, err
	}
	id := r.Snapshot.Id
	p.mu.Lock()
	p.hold(id) // no further CloseSnapshot starts now
	quiet, inFlight := quiet && unpins == p.unpins, p.unpinning[id]
	p.mu.Unlock()
	if quiet {
		return r, nil
	}
	s.awaitUnpin(inFlight)
	if r, err = s.openSnapshot(ctx, &pb.OpenSnapshotRequest{Id: id}); err != nil {
		s.Unpin(ctx, id)
	}
	return r, err
}

// awaitUnpin waits for a CloseSnapshot call, if there is one. CleanupTimeout limits it.
func (s *Session) awaitUnpin(done chan struct{}) {
	if done != nil {
		_ = s.RT.Wait(context.Background(), done)
	}
}

func (s *Session) openSnapshot(ctx context.Context, request *pb.OpenSnapshotRequest) (*pb.OpenSnapshotReply, error) {
	const op = "open snapshot"
	defer s.BeginWait(op, waitingForLeader)()
	var r *pb.OpenSnapshotReply
	err := s.Meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) (err error) {
		request.Session = uint64(s.ID()) // it may change between attempts
		r, err = m.OpenSnapshot(ctx, request)
		return err
	})
	if err != nil {
		return nil, errs.Wrap(err, op)
	}
	s.learnView(r.Open)
	return r, nil
}

// Unpin releases one handle of a snapshot. It runs even if ctx has ended. If it
// fails, releaseUnused repeats it once the snapshot is removed.
func (s *Session) Unpin(ctx context.Context, id uint64) {
	p := &s.pins
	p.mu.Lock()
	p.handles[id]--
	if p.handles[id] > 0 {
		p.mu.Unlock()
		return
	}
	delete(p.handles, id)
	before, done := p.unpinning[id], make(chan struct{})
	p.unpinning[id] = done
	p.unpins++
	p.mu.Unlock()
	s.awaitUnpin(before)
	ctx, cancel := s.RT.WithTimeout(context.WithoutCancel(ctx), CleanupTimeout)
	defer cancel()
	_, _ = Do(ctx, s.Meta, pb.MetaClient.CloseSnapshot, &pb.CloseSnapshotRequest{Session: uint64(s.ID()), Snapshot: id})
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unpinning[id] == done {
		delete(p.unpinning, id)
	}
	close(done)
}

// Reopen returns the current state of a snapshot that is open. While the session was expired, its
// blocks may have been moved. Reopen waits for the next session.
func (s *Session) Reopen(ctx context.Context, id uint64) (open *pb.OpenVolumeReply, err error) {
	err = pinBackoff.Retry(ctx, s.RT, func() (bool, error) {
		r, err := s.Pin(ctx, &pb.OpenSnapshotRequest{Id: id})
		if err == nil {
			open = r.Open
			s.Unpin(ctx, id)
		}
		return errs.KindOf(err) == errs.LeaseLost && s.ctx.Err() == nil, err
	})
	return open, err
}

// pinAgain pins the open snapshots in a new session. It retries until it succeeds or that
// session expires too. A snapshot that was removed meanwhile is gone, and reads of it may
// fail from now on.
func (s *Session) pinAgain(session layout.SessionID) {
	s.pins.mu.Lock()
	ids := slices.Sorted(maps.Keys(s.pins.handles))
	s.pins.mu.Unlock()
	_ = pinBackoff.Retry(s.ctx, s.RT, func() (bool, error) {
		ids = slices.DeleteFunc(ids, func(id uint64) bool { return s.ID() != session || s.pinOnce(session, id) })
		return len(ids) > 0, nil
	})
}

// pinOnce tries to pin a snapshot, and returns false if the caller should retry.
func (s *Session) pinOnce(session layout.SessionID, id uint64) bool {
	s.pins.mu.Lock()
	open := s.pins.handles[id] > 0
	s.pins.mu.Unlock()
	if !open {
		return true
	}
	_, err := Do(s.ctx, s.Meta, pb.MetaClient.OpenSnapshot, &pb.OpenSnapshotRequest{Session: uint64(session), Id: id})
	if errs.KindOf(err) == errs.NotFound {
		s.Log.Warn("open snapshot was removed while the session was expired", "snapshot", id, "err", err)
		return true
	}
	return err == nil
}
