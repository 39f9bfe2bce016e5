package fleet

import (
	"context"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
	"strake/meta/wire"
)

const (
	// refusalTimeouts is how long a failed create is reported, in heartbeat timeouts, unless a later create
	// succeeds. Persistent causes are reported by heartbeats instead.
	refusalTimeouts = 5
	// probesPerTimeout is the number of probe rounds per heartbeat timeout. Each round probes the control
	// addresses that are new or have failed. All other addresses are probed once in probeAllEvery rounds.
	probesPerTimeout = 3
	probeAllEvery    = 10
)

// Prober finds devices that cannot take new shards although their heartbeats look fine: the leader
// cannot reach their server, or they fail to create shards.
type Prober struct {
	rt     task.Runtime
	alive  *Liveness
	chunks *Client

	mu      sync.Mutex
	creates map[layout.DeviceID]refusal // guarded by mu: the last create, if it failed
	control map[layout.ServerID]refusal // guarded by mu: since when and why probes fail; zero means that the last succeeded
}

// NewProber returns a Prober that knows of no failure.
func NewProber(alive *Liveness, chunks *Client) *Prober {
	return &Prober{rt: alive.rt, alive: alive, chunks: chunks, creates: map[layout.DeviceID]refusal{}, control: map[layout.ServerID]refusal{}}
}

// Created records the outcome of creating the shards of some segments.
func (r *Prober) Created(segments []state.Segment, failed []Failure) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range segments {
		for _, p := range segments[i].Placements {
			delete(r.creates, p.Device)
		}
	}
	for _, f := range failed {
		switch kind := errs.KindOf(f.Err); {
		case !f.Answered && r.control[f.Server].text == "":
			delete(r.control, f.Server) // probe it in the next round
		case f.Answered && kind != errs.NoSpace && kind != errs.Conflict: // these two kinds concern space or one shard, not the device
			r.creates[f.Placement.Device] = refusal{r.rt.Now(), wire.Bounded(f.Err.Error())}
		}
	}
}

// Forget drops what is known of a server that restarted or is down.
func (r *Prober) Forget(srv *state.Server) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.control, srv.ID)
	for _, id := range srv.Devices {
		delete(r.creates, id)
	}
}

// reachable reports whether the last probe of a server succeeded.
func (r *Prober) reachable(id layout.ServerID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, ok := r.control[id]
	return ok && last.text == ""
}

// probed records the outcome of a probe. Any answer shows that the server is reachable.
func (r *Prober) probed(id layout.ServerID, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch kind := errs.KindOf(err); {
	case kind != errs.Unavailable && kind != errs.Deadline && kind != errs.WrongCell:
		r.control[id] = refusal{}
	case r.control[id].text == "":
		r.control[id] = refusal{r.rt.Now(), wire.Bounded(err.Error())}
	}
}

func (r *Prober) of(d *state.Device) (create, control refusal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.creates[d.ID], r.control[d.Server]
}

// Run probes the control address of each server that is up, until ctx ends. Heartbeats prove only that the
// server can reach the leader.
func (r *Prober) Run(ctx context.Context, newest func() *state.View) {
	for round := 1; r.rt.Sleep(ctx, r.alive.timeout/probesPerTimeout) == nil; round++ {
		view := newest()
		var due []layout.ServerID
		for _, srv := range view.Servers() {
			if !r.alive.Up(srv.ID) {
				r.Forget(&srv)
			} else if round%probeAllEvery == 0 || !r.reachable(srv.ID) {
				due = append(due, srv.ID)
			}
		}
		r.chunks.parallel(len(due), func(i int) {
			ctx, cancel := r.rt.WithTimeout(ctx, r.alive.timeout)
			defer cancel()
			_, err := r.chunks.Status(ctx, view, due[i])
			r.probed(due[i], err)
		})
	}
	for _, srv := range newest().Servers() {
		r.Forget(&srv)
	}
}

// Refusing returns why a device that is up cannot get new shards, or "" if it can. A server that
// was killed fails probes too, so failures count only once they have lasted longer than the
// heartbeat timeout.
func (r *Prober) Refusing(d *state.Device) (why string, wholeServer bool) {
	if d.State != state.DeviceUp && d.State != state.DeviceLimping || !r.alive.Up(d.Server) {
		return "", false
	}
	stats, _ := r.alive.Stats(d.ID)
	switch create, control := r.of(d); {
	case control.text != "" && r.rt.Now().Sub(control.at) > r.alive.timeout:
		return control.text, true
	case stats.Fault != "":
		return stats.Fault, false
	case r.rt.Now().Sub(create.at) < refusalTimeouts*r.alive.timeout:
		return create.text, false
	}
	return "", false
}

// RefusingDevices lists the devices that are up and cannot get new shards.
func (r *Prober) RefusingDevices(view *state.View) (list []layout.DeviceID) {
	for d := range view.AllDevices() {
		if why, _ := r.Refusing(&d); why != "" {
			list = append(list, d.ID)
		}
	}
	return list
}
