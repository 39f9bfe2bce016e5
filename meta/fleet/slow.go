package fleet

import (
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/meta/fleet/failslow"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// maxDeviceReports limits the devices of one report by a client.
	maxDeviceReports = 64
	// maxProbes limits the results in one heartbeat.
	maxProbes = 4 * state.MaxServerDevices
)

// Links has the verdicts on chunk servers' network links. To a client, a bad link looks like a slow device.
type Links interface {
	Faulty(layout.ServerID) bool
	Suspected(layout.ServerID) bool
}

// SlowDevices feeds the failslow.Judge of a term with what servers measure and clients report.
type SlowDevices struct {
	limits failslow.Limits
	clock  func() time.Duration
	links  Links

	mu    sync.Mutex
	judge *failslow.Judge // guarded by mu
}

// NewSlowDevices returns a SlowDevices. A slow device must stay fast for the duration hold before it is up again.
func NewSlowDevices(hold time.Duration, clock func() time.Duration, links Links) *SlowDevices {
	s := &SlowDevices{limits: failslow.DefaultLimits(), clock: clock, links: links}
	s.limits.Hold = hold
	s.Begin()
	return s
}

// Begin starts a term.
func (s *SlowDevices) Begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.judge = failslow.New(s.limits)
}

// Slow reports whether a device is slow, and why. Until the device has been evaluated in this term, the
// state in its replicated record applies. A device behind a faulty link is not evaluated, and is not slow.
func (s *SlowDevices) Slow(d *state.Device) (slow bool, why string) {
	if s.links.Faulty(d.Server) {
		return false, ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.judge.Knows(d.ID) {
		return s.judge.Limps(d.ID)
	}
	return d.State == state.DeviceLimping, "this leader has not judged it yet"
}

// Evaluate weighs the evidence on all serving devices, and returns the verdicts that changed.
func (s *SlowDevices) Evaluate(view *state.View, alive *Liveness) []failslow.Verdict {
	_, n := view.FleetSize()
	devices := make([]failslow.Device, 0, n)
	for d := range view.AllDevices() {
		if stats, _ := alive.Stats(d.ID); max(d.State, stats.State) <= state.DeviceLimping && alive.Present(d.Server) && !s.links.Faulty(d.Server) {
			devices = append(devices, failslow.Device{ID: d.ID, Server: d.Server, Limps: d.State == state.DeviceLimping})
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.judge.Look(devices, s.clock())
}

// Measured takes a server's measurements of its own devices, and returns the devices that
// it should measure more often.
func (s *SlowDevices) Measured(srv *state.Server, latencies []*pb.DeviceLatency) (suspected []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock()
	for _, l := range latencies[:min(len(latencies), maxProbes)] {
		if id := layout.DeviceID(l.GetDevice()); slices.Contains(srv.Devices, id) {
			s.judge.Measured(id, failslow.Measure{Read: time.Duration(l.GetReadNs()), Write: time.Duration(l.GetWriteNs()), Bytes: l.GetBytesPerS()}, now)
		}
	}
	for _, id := range srv.Devices {
		if s.judge.Suspected(id) {
			suspected = append(suspected, uint64(id))
		}
	}
	return suspected
}

// Reported takes a client's latency reports. It ignores a caller without a session, and complaints that a link may explain.
func (s *SlowDevices) Reported(view *state.View, session layout.SessionID, reports []*pb.DeviceReport) {
	reporter, ok := view.Session(session)
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range reports[:min(len(reports), maxDeviceReports)] {
		if d, _ := view.Device(layout.DeviceID(r.GetDevice())); s.links.Suspected(d.Server) && !r.GetSound() {
			continue
		}
		s.judge.Say(uint64(session), layout.DeviceID(r.GetDevice()), failslow.Word{
			Took: time.Duration(r.GetTookNs()), Others: time.Duration(r.GetOthersNs()), Sound: r.GetSound(), Tenant: reporter.Tenant}, s.clock())
	}
}
