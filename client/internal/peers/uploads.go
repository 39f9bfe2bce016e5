package peers

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"strake/client/internal/peers/lateness"
	"strake/internal/layout"
	"strake/proto/transport"
)

// Writes choose among a server's connections by device, because a writer's timeouts assume that each
// device answers in order. A device uses the first connection until its own connection is open. As with reads,
// further connections open only if the rate suggests that a CPU core is the bottleneck.

// uploadSample is the number of bytes over which the write rate to a server is measured. It exceeds a connection's
// window, so that a burst into the buffers of a slow link does not count as fast.
const uploadSample = 2 * transport.DefaultWindow

// upload describes a process's writes to one server. It is safe for concurrent use.
type upload struct {
	mu      sync.Mutex        // guards all below
	devices []layout.DeviceID // in the order of their first writes
	bytes   int               // bytes that connections have accepted in the current sample
	began   time.Time         // when that sample began
}

func (s *Peers) uploadTo(server layout.ServerID) *upload {
	u, known := s.uploads.Load(server)
	if !known {
		u, _ = s.uploads.LoadOrStore(server, &upload{began: s.Session.RT.Now()})
	}
	return u.(*upload)
}

// forWrite returns the open connection that should carry a request to a device, or nil if there is none.
func (s *Peers) forWrite(t Target, lane transport.Lane) transport.Conn {
	first := s.Peek(t.Server, lane)
	if meter, measured := first.(transport.BacklogMeter); measured && meter.Backlog().Crowded {
		return first
	}
	if i := s.uploadTo(t.Server).indexOf(t.Device) % (1 + len(s.bulk)); i > 0 {
		if conn := s.peekIn(s.bulk[i-1], t.Server, lane); conn != nil {
			return conn
		}
	}
	return first
}

// deliverWrite is Deliver for an append or a sync.
func (s *Peers) deliverWrite(ctx context.Context, t Target, call *transport.Call) error {
	lane := LaneOf(&call.Request)
	first, err := s.connect(ctx, t, lane)
	if err != nil {
		return err
	}
	return s.deliverOn(ctx, cmp.Or(s.forWrite(t, lane), first), t, func(conn transport.Conn) error { return s.sendWrite(conn, t, call) })
}

// sendWrite is Send for an append or a sync. It opens further connections in the background when they would help.
func (s *Peers) sendWrite(conn transport.Conn, t Target, call *transport.Call) error {
	lane, bytes := LaneOf(&call.Request), 0 // The call may be reused as soon as it is sent.
	for _, part := range call.Payload {
		bytes += len(part)
	}
	if err := s.Send(conn, t.Segment, call); err != nil {
		return err
	}
	meter, measured := conn.(transport.BacklogMeter)
	if bytes < lateness.Large || !measured || meter.Backlog().RDMA || meter.Backlog().Crowded {
		return nil
	}
	further := s.uploadTo(t.Server).sent(bytes, s.Session.RT.Now())
	for _, pool := range s.bulk[:min(further, len(s.bulk))] {
		s.Go(func() { _ = s.open(s.Session.Context(), pool, t.Server, lane) }) // On failure, the first connection is used.
	}
	return nil
}

// indexOf returns a device's index. The server's devices are numbered from 0 in the order of their first writes.
func (u *upload) indexOf(device layout.DeviceID) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !slices.Contains(u.devices, device) {
		u.devices = append(u.devices, device)
	}
	return slices.Index(u.devices, device)
}

// sent counts a write. At the end of a fast sample, it returns how many further connections the devices could use.
func (u *upload) sent(bytes int, now time.Time) (further int) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.bytes += bytes
	if u.bytes < uploadSample {
		return 0
	}
	if float64(u.bytes) >= coreRate*now.Sub(u.began).Seconds() {
		further = len(u.devices) - 1
	}
	u.bytes, u.began = 0, now
	return further
}
