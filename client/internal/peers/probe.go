package peers

import (
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/transport"
)

const (
	// reportSlowEvery is how often the report of a slow device is repeated.
	reportSlowEvery = 5 * time.Second
	probeTimeout    = time.Second
)

// probeBackoff spaces the probes of a server. It starts over whenever the server answers.
var probeBackoff = task.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}

// Probe probes a suspect server in the background until it answers normally or refuses. It
// repeats the read that was late, at the same size: a server whose device hangs still
// answers pings, and latencies of different sizes are not comparable.
func (s *Peers) Probe(t Target, device layout.DeviceID, shard frame.ShardRef, at frame.ReadRange) {
	s.Go(func() {
		ctx := s.Session.Context()
		report := deviceReporter{session: s.Session, device: device}
		defer report.retract()
		into := make([]byte, at.Length)
		for n := 1; ; n++ {
			_ = s.Session.RT.Sleep(ctx, probeBackoff.Delay(n))
			if ctx.Err() != nil || !s.Health.Suspect(t.Server) {
				return
			}
			report.update(s.Health.slowReport(t.Server, s.Session.RT.Now()))
			body := frame.ReadBody{Shard: shard, Ranges: []frame.ReadRange{at}}
			call := &transport.Call{Request: frame.Request{Kind: frame.Read, Flags: frame.NoCRCs, Class: layout.ClassInference},
				Meta: body.AppendTo(nil), Into: [][]byte{into}}
			begun := s.Session.RT.Now()
			kind := errs.KindOf(s.DoWithin(ctx, probeTimeout, t, call))
			if kind == errs.Deadline || ctx.Err() != nil {
				continue
			}
			now := s.Session.RT.Now()
			if s.Health.probed(t.Server, len(into), now.Sub(begun)-call.Reply.Queue, now) {
				return
			}
			n = 0
		}
	})
}

// deviceReporter reports a slow or unresponsive device to the metadata service.
type deviceReporter struct {
	session *session.Session
	device  layout.DeviceID
	at      time.Time // of the latest report; zero if there was none
}

// update sends a report if the device is slow and a report is due.
func (l *deviceReporter) update(took, others time.Duration, slow bool) {
	if now := l.session.RT.Now(); slow && now.Sub(l.at) >= reportSlowEvery {
		l.at = now
		l.session.ReportDevice(&pb.DeviceReport{Device: uint64(l.device), TookNs: uint64(took), OthersNs: uint64(others)})
	}
}

// retract withdraws the reports.
func (l *deviceReporter) retract() {
	if !l.at.IsZero() {
		l.session.ReportDevice(&pb.DeviceReport{Device: uint64(l.device), Sound: true})
	}
}
