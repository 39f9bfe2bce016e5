package server

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/errs"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// refusalSilences is for how many times Timing.ServerSilence a failed create is
	// reported, unless a later one succeeds. Heartbeats report the causes that last.
	refusalSilences = 5
	// probesPerSilence is how often a control address that failed or is new gets probed,
	// and probeAllEvery is in which of those rounds all others do.
	probesPerSilence = 3
	probeAllEvery    = 10
)

// refusals is what the leader itself has seen of devices that get no shards although their
// heartbeats look fine. The zero value is ready.
type refusals struct {
	mu      sync.Mutex
	creates map[deviceID]refusal // guarded by mu: the last create, if it failed
	control map[serverID]refusal // guarded by mu: since when and why probes fail; zero: the last succeeded
}

// created takes the outcome of creating the shards of some segments.
func (r *refusals) created(segments []state.Segment, failed []failure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.creates == nil {
		r.creates = map[deviceID]refusal{}
	}
	for i := range segments {
		for _, p := range segments[i].Placements {
			delete(r.creates, p.Device)
		}
	}
	for _, f := range failed {
		switch kind := errs.KindOf(f.err); {
		case !f.answered && r.control[f.server].text == "":
			delete(r.control, f.server) // probe it in the next round
		case f.answered && kind != errs.NoSpace && kind != errs.Conflict: // about space, or this shard alone
			r.creates[f.place.Device] = refusal{time.Now(), bounded(f.err.Error())}
		}
	}
}

// forget drops what is known of a server that restarted or is down.
func (r *refusals) forget(srv *state.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.control, srv.ID)
	for _, id := range srv.Devices {
		delete(r.creates, id)
	}
}

// reachable reports whether the last probe of a server succeeded.
func (r *refusals) reachable(id serverID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, ok := r.control[id]
	return ok && last.text == ""
}

// probed takes the outcome of a probe. Any answer shows that the server can be reached.
func (r *refusals) probed(id serverID, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.control == nil {
		r.control = map[serverID]refusal{}
	}
	switch kind := errs.KindOf(err); {
	case kind != errs.Unavailable && kind != errs.Deadline && kind != errs.WrongCell:
		r.control[id] = refusal{}
	case r.control[id].text == "":
		r.control[id] = refusal{time.Now(), bounded(err.Error())}
	}
}

func (r *refusals) of(d *state.Device) (create, control refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.creates[d.ID], r.control[d.Server]
}

// probeServers checks, while this server leads, that it can reach the control address of
// each chunk server that is up. Heartbeats prove only the other direction.
func (s *Server) probeServers(ctx context.Context) {
	ticker := time.NewTicker(s.opts.Timing.ServerSilence / probesPerSilence)
	defer ticker.Stop()
	for round := 1; ; round++ {
		select {
		case <-ctx.Done():
			for _, srv := range s.machine.View().Servers() {
				s.refusals.forget(&srv)
			}
			return
		case <-ticker.C:
		}
		var group errgroup.Group
		group.SetLimit(maxChunkCalls)
		view := s.machine.View()
		for _, srv := range view.Servers() {
			if !s.alive.up(srv.ID) {
				s.refusals.forget(&srv)
			} else if round%probeAllEvery == 0 || !s.refusals.reachable(srv.ID) {
				group.Go(func() error { s.refusals.probed(srv.ID, s.probeServer(ctx, view, srv.ID)); return nil })
			}
		}
		_ = group.Wait() // no probe returns an error
	}
}

func (s *Server) probeServer(ctx context.Context, view *state.View, id serverID) error {
	chunk, err := s.chunk(view, id)
	if err != nil {
		return errs.As(err, errs.Unavailable, "")
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timing.ServerSilence)
	defer cancel()
	_, err = chunk.ChunkStatus(ctx, &pb.ChunkStatusRequest{})
	return pb.FromStatus(err)
}

// refusing says why a device that is up cannot get new shards; it is empty if it can.
// A server that was killed fails probes too, so failures count only once they have
// lasted longer than it takes to notice that.
func (s *Server) refusing(d *state.Device) (why string, wholeServer bool) {
	if d.State != state.DeviceUp && d.State != state.DeviceLimping || !s.alive.up(d.Server) {
		return "", false
	}
	said, _ := s.alive.figures(d.ID)
	switch create, control := s.refusals.of(d); {
	case control.text != "" && time.Since(control.at) > s.opts.Timing.ServerSilence:
		return control.text, true
	case said.fault != "":
		return said.fault, false
	case time.Since(create.at) < refusalSilences*s.opts.Timing.ServerSilence:
		return create.text, false
	}
	return "", false
}

// refusingDevices lists the devices that are up and cannot get new shards.
func (s *Server) refusingDevices(view *state.View) (list []deviceID) {
	for _, d := range view.Devices() {
		if why, _ := s.refusing(&d); why != "" {
			list = append(list, d.ID)
		}
	}
	return list
}

// checkRefusals reports those devices.
func (s *Server) checkRefusals(view *state.View, c *conditions) {
	reported := map[serverID]bool{}
	for _, d := range view.Devices() {
		switch why, wholeServer := s.refusing(&d); {
		case why == "" || reported[d.Server]:
		case wholeServer:
			srv, _ := view.Server(d.Server)
			reported[srv.ID] = true
			c.problem(kindServerUnreachable, "chunk server %d gets no new shards: the metadata leader cannot reach its control address %s: %s\n"+
				"check its --advertise-control and the firewall", srv.ID, srv.ControlAddress, why)
		default:
			c.problem(kindDeviceRefusing, "device %d of server %d refuses new shards: %s\n"+
				"check %s on that server: permissions, mount options, free inodes, quota, open-file limit", d.ID, d.Server, why, d.Path)
		}
	}
}
