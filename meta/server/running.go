package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/errs"
	"strake/meta/state"
	"strake/proto/pb"
)

// probeCall bounds the question whether a server still runs at its registered address.
const probeCall = time.Second

// running lists, by server, the devices that a server is serving right now.
type running map[serverID][]deviceID

func (r running) serves(d *state.Device) bool { return slices.Contains(r[d.Server], d.ID) }

// runningElsewhere asks the given servers which devices they serve. It skips those that
// are down or registered at the caller's own address.
func (s *Server) runningElsewhere(ctx context.Context, view *state.View, caller string, ids []serverID) running {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id serverID) bool {
		srv, _ := view.Server(id)
		return !srv.Up || srv.DataAddress == caller
	})
	found := running{}
	for id, reply := range s.askServers(ctx, view, ids) {
		for _, d := range reply.GetDevices() {
			if d.GetState() != state.DeviceDown.String() {
				found[id] = append(found[id], deviceID(d.GetDevice()))
			}
		}
	}
	return found
}

// askServers collects the status of those servers that answer. Another server that has
// taken over the address does not count.
func (s *Server) askServers(ctx context.Context, view *state.View, ids []serverID) map[serverID]*pb.ChunkStatusReply {
	ctx, cancel := context.WithTimeout(ctx, probeCall)
	defer cancel()
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(maxChunkCalls)
	replies := map[serverID]*pb.ChunkStatusReply{}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		chunk, err := s.chunk(view, id)
		if err != nil {
			continue
		}
		group.Go(func() error {
			if reply, err := chunk.ChunkStatus(ctx, &pb.ChunkStatusRequest{}); err == nil && serverID(reply.GetServer()) == id {
				mu.Lock()
				defer mu.Unlock()
				replies[id] = reply
			}
			return nil
		})
	}
	_ = group.Wait() // no call returns an error
	return replies
}

// errInUse refuses a copy of a device whose original is being served.
func errInUse(view *state.View, d *state.Device, path string) error {
	srv, _ := view.Server(d.Server)
	return errs.New(errs.Busy, "use "+path, "device %d is already being served by server %d at %s", d.ID, srv.ID, srv.DataAddress).
		WithHint("one of the two is a copy of the other: keep both unchanged, and run only the one that was written last. To move a drive, stop its server first")
}
