package volmap

import (
	"context"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// A writer's last flush leaves no trace in any header. A reader recognizes its stripes only because all their
// participants list them. If one participant does not answer, and all others list a stripe, the log's end is in
// doubt. Leaving the stripe out could hide a flushed write. Showing it could expose a write that a recovery
// later drops. The reader therefore asks the writer, or waits for the recovery if the writer is dead.

const (
	// doubtTimeout outlasts the session of a dead writer, and the recovery that follows.
	doubtTimeout = 15 * time.Second
	// doubtPause keeps an attempt that fails at once from spinning.
	doubtPause = 100 * time.Millisecond
)

// inDoubt reports whether a follower must find out if the log continues after end, at most to reach. The readers
// of a volume that is written once need not, because they pass the seq that they need to CatchUp.
func (m *Map) inDoubt(end, reach layout.Seq) bool { return end < reach && !m.cfg.WriteOnce }

// resolveDoubt replays the log until each stripe up to seq reach is either in it, or known not to have been flushed.
// Later stripes do not matter, because they were written after the caller began.
func (m *Map) resolveDoubt(ctx context.Context, reach layout.Seq) (replayed, *pb.OpenVolumeReply, error) {
	s := m.cfg.Log.Session
	defer s.BeginWait("read "+m.name.String(), "a chunk server does not answer, so only the writer or a recovery can tell where the log ends")()
	known := m.follower.flushed
	for deadline := s.RT.Now().Add(doubtTimeout); ; {
		known = max(known, m.askWriter(ctx))
		view, err := m.viewFrom(ctx, m.cfg.RecoveredView)
		if err != nil {
			return replayed{}, nil, err
		}
		r, view, err := m.replayLive(ctx, view, known)
		if err != nil || !m.inDoubt(r.tree.Applied(), min(reach, r.reach)) {
			return r, view, err
		}
		if s.RT.Now().After(deadline) {
			return r, nil, errs.New(errs.Unavailable, "", "cannot tell whether the last writes were flushed: a chunk server does not answer, and neither does the writer, %s", view.Volume.Holder).
				WithHint("`strake status` names the server; try again once it is back, or once the writer has stopped")
		}
		if err := s.RT.Sleep(ctx, doubtPause); err != nil {
			return r, nil, errs.Wrap(err, "wait for the writer or a recovery")
		}
	}
}

// askWriter has the volume's writer flush, and returns a seq that is flushed. It returns 0 if there is no answer, for
// whatever reason, because the caller also learns the log's end from the seal that follows.
func (m *Map) askWriter(ctx context.Context) layout.Seq {
	reply, _ := session.Do(ctx, m.cfg.Log.Session.Meta, pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Id: uint64(m.id), Flush: true})
	return layout.Seq(reply.GetFlushedSeq())
}
