package sim

import (
	"context"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/chunkd/store"
	"strake/client/simclient"
	"strake/e2e/sim/disk"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/proto/pb"
)

const (
	heartbeatEvery = 500 * time.Millisecond
	registerRetry  = 200 * time.Millisecond
)

// ask sends a request to the presumed leader. If no reply arrives, done is not called.
func (c *chunkServer) ask(request proto.Message, done func(any, error)) {
	c.s.metaCall(context.Background(), &c.Process, c.leader, request, func(r any, err error) {
		if moved, ok := err.(simclient.NotLeader); ok {
			c.leader = (c.leader + 1) % metaServers
			if moved.Leader >= 0 {
				c.leader = moved.Leader
			}
		}
		c.heardBack = true
		done(r, err)
	})
}

// register retries until the leader has recorded this incarnation.
func (c *chunkServer) register() {
	if c.serving {
		return
	}
	sb := c.store.Superblock()
	c.heardBack = false
	addr := strconv.Itoa(c.number)
	c.ask(&pb.RegisterServerRequest{Cell: uint64(disk.CellID), Uuid: sb.Server[:], DataAddress: addr, ControlAddress: addr, Domain: c.domain(),
		NewestLevel: uint32(version.Newest),
		Devices:     []*pb.Device{{Uuid: sb.UUID[:], TotalBytes: disk.Bytes / c.s.scale, Incarnation: uint64(sb.Incarnation), Tier: uint32(c.tier())}}},
		func(r any, err error) {
			if err != nil || c.serving {
				return
			}
			got := r.(*pb.RegisterServerReply)
			c.id, c.device, c.serving = layout.ServerID(got.Server), layout.DeviceID(got.Devices[0].Id), true
			if err := c.store.SetDevice(c.device); err != nil {
				c.s.Fail("server %d: %v", c.id, err)
			}
			c.s.servers[c.id] = c
			c.s.Note("server serves", uint64(c.number), uint64(c.id))
			c.beat()
		})
	c.After(registerRetry, func() {
		if !c.serving {
			if !c.heardBack {
				c.leader = (c.leader + 1) % metaServers
			}
			c.register()
		}
	})
}

// stored returns the total size of the device's shards. If the store has an append log, it omits shards
// that are not finalized. Their durable size depends on the timing of the goroutine that empties the log,
// and would influence a rebalance.
func (c *chunkServer) stored() (bytes uint64) {
	c.store.Each(func(st store.Stat) bool {
		if st.State == store.StateFinalized || c.s.stores.Mode == disk.ModeData {
			bytes += uint64(st.Stored)
		}
		return true
	})
	return bytes
}

// beat sends heartbeats while the process lives.
func (c *chunkServer) beat() {
	c.heardBack = false
	c.probe()
	stored, reserved := c.stored(), c.store.Usage().Reserved/c.s.scale
	if c.s.features.full {
		reserved -= min(reserved, stored)
	}
	c.ask(&pb.HeartbeatRequest{Server: uint64(c.id), NewestLevel: uint32(version.Newest), Devices: []*pb.Device{{Id: uint64(c.device), Incarnation: uint64(c.store.Incarnation()),
		TotalBytes: disk.Bytes / c.s.scale, ReservedBytes: reserved, UsedBytes: stored, OtherBytes: c.s.filler, State: c.state().String()}}},
		func(_ any, err error) {
			if errs.KindOf(err) == errs.NotFound {
				c.serving = false
				c.register()
			}
		})
	c.After(heartbeatEvery, func() {
		if c.serving {
			if !c.heardBack {
				c.leader = (c.leader + 1) % metaServers
			}
			c.beat()
		}
	})
}
