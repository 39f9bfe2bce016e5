package leader

import (
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// leavers has the chunk servers that are about to shut down gracefully. It is safe for concurrent use.
type leavers struct {
	mu   sync.Mutex
	byID map[layout.ServerID]*leaver // guarded by mu
}

type leaver struct {
	until time.Time // when the entry expires, unless the server asks again
	// segments lists the server's segments that were unsealed when it first asked to leave. Segments placed
	// on it later had no alternative, so sealing them would not help.
	segments []layout.SegmentID
}

// leave asks the writers to seal their segments on a server, and returns how many are still unsealed.
func (l *Leader) leave(view *state.View, srv *state.Server) (left uint32) {
	l.leavers.mu.Lock()
	defer l.leavers.mu.Unlock()
	now, one := l.rt.Now(), l.leavers.byID[srv.ID]
	if one == nil || now.After(one.until) {
		l.log.Info("chunk server is about to stop", "server", srv.ID)
		one = &leaver{segments: l.vacateServer(view, srv)}
		l.leavers.byID[srv.ID] = one
	}
	one.until = now.Add(l.Timing.ServerSilence)
	for _, id := range one.segments {
		seg, exists := view.Segment(id)
		if v, _ := view.Volume(seg.Volume); exists && seg.Unsealed() && v.Holder != 0 {
			left++
		}
	}
	return left
}

// vacateServer tells the writers of a server's unsealed segments to seal them, and returns those segments.
func (l *Leader) vacateServer(view *state.View, srv *state.Server) (segments []layout.SegmentID) {
	for _, device := range srv.Devices {
		for seg := range view.AllOnDevice(device, 0) {
			if seg.Unsealed() {
				v, _ := view.Volume(seg.Volume)
				segments = append(segments, seg.ID)
				l.Vacating.Add(view, seg.ID)
				l.Sessions.Notify(v.Holder, &pb.SessionEvent{Kind: pb.SessionEvent_WAKE})
			}
		}
	}
	return segments
}

// Leaving lists the chunk servers that are about to stop.
func (l *Leader) Leaving() []layout.ServerID {
	l.leavers.mu.Lock()
	defer l.leavers.mu.Unlock()
	now := l.rt.Now()
	maps.DeleteFunc(l.leavers.byID, func(_ layout.ServerID, one *leaver) bool { return now.After(one.until) })
	return slices.Sorted(maps.Keys(l.leavers.byID))
}

// forget removes the entry of a server that has restarted.
func (s *leavers) forget(id layout.ServerID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
}
