package peers

import (
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/transport"
)

const (
	// limpsAgain is how often the metadata service is told that a device still limps.
	limpsAgain = 5 * time.Second
	// probeFirst and probeMost bound the waits between two probes of a suspect
	// server, and probeTimeout each of them.
	probeFirst   = 100 * time.Millisecond
	probeMost    = 2 * time.Second
	probeTimeout = time.Second
)

// probe asks a suspect server until it answers as others do, or refuses. It reads
// what was late, since a server whose device hangs still answers pings, and as much of
// it at once, since a large read's time says nothing of a small one's.
func (s *Peers) Probe(t Target, device layout.DeviceID, shard frame.ShardRef, at frame.ReadRange) {
	s.Go(func() {
		ctx := s.Session.Context()
		told := limper{session: s.Session, device: device}
		defer told.over()
		into := make([]byte, at.Length)
		for wait := probeFirst; ; wait = min(2*wait, probeMost) {
			_ = s.Session.RT.Sleep(ctx, wait)
			if ctx.Err() != nil || !s.Health.Suspect(t.Server) {
				return
			}
			told.tell(s.Health.limping(t.Server, s.Session.RT.Now()))
			body := frame.ReadBody{Shard: shard, Ranges: []frame.ReadRange{at}}
			call := &transport.Call{Request: frame.Request{Kind: frame.Read, Flags: frame.NoCRCs, Class: layout.ClassInference},
				Meta: body.AppendTo(nil), Into: [][]byte{into}}
			begun := s.Session.RT.Now()
			kind := errs.KindOf(s.DoWithin(ctx, probeTimeout, t, call))
			if kind == errs.Deadline || ctx.Err() != nil {
				continue
			}
			now := s.Session.RT.Now()
			if s.Health.probed(t.Server, len(into), now.Sub(begun), now) {
				return
			}
			wait = probeFirst / 2
		}
	})
}

// limper tells the metadata service of a device that limps, or answers nothing, as
// long as it does.
type limper struct {
	session *session.Session
	device  layout.DeviceID
	at      time.Time // of the last word; zero: none was said
}

// tell says that reads take so long, now and then.
func (l *limper) tell(took, others time.Duration, limps bool) {
	if now := l.session.RT.Now(); limps && now.Sub(l.at) >= limpsAgain {
		l.at = now
		l.session.ReportDevice(&pb.DeviceReport{Device: uint64(l.device), TookNs: uint64(took), OthersNs: uint64(others)})
	}
}

// over takes back what was said.
func (l *limper) over() {
	if !l.at.IsZero() {
		l.session.ReportDevice(&pb.DeviceReport{Device: uint64(l.device), Sound: true})
	}
}
