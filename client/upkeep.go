package client

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/proto/pb"
)

const (
	// maxScrubCalls bounds the chunk servers that are asked at once.
	maxScrubCalls = 32
	scrubTimeout  = 5 * time.Second
)

// RebuildInfo describes lost shards and the progress of their rebuild. Counts restart
// when the metadata leader changes. Byte counts are shard bytes.
type RebuildInfo struct {
	LostShards     uint64   `json:"lost_shards"`
	LostBytes      uint64   `json:"lost_bytes"`
	MovingShards   uint64   `json:"moving_shards"` // on devices that are being drained
	MovingBytes    uint64   `json:"moving_bytes"`
	AtRisk         uint64   `json:"segments_at_risk"`  // have no redundancy left
	Lacking        uint64   `json:"segments_lacking"`  // have fewer than k shards available
	Homeless       uint64   `json:"segments_homeless"` // no device is left for a shard
	Running        uint64   `json:"running"`
	RebuiltShards  uint64   `json:"rebuilt_shards"`
	RebuiltBytes   uint64   `json:"rebuilt_bytes"`
	RepairedShards uint64   `json:"repaired_shards"` // in place
	Failed         uint64   `json:"failed"`
	BytesPerSecond uint64   `json:"bytes_per_s"`
	ETASeconds     uint64   `json:"eta_s"`                // 0: nothing to do, or unknown
	RebuildAfterMs uint64   `json:"rebuild_after_ms"`     // how long a server may be down before its shards are rebuilt
	Waiting        []string `json:"waiting"`              // servers that are down but not yet marked lost
	HeldUpBy       string   `json:"held_up_by,omitempty"` // what is left to do while no shard is lost or moving
	LastError      string   `json:"last_error,omitempty"`
}

// Rebuild returns the progress of the rebuild of lost shards.
func (c *Cell) Rebuild(ctx context.Context) (RebuildInfo, error) {
	r, err := call(ctx, c, "get rebuild status", func(ctx context.Context, m pb.MetaClient) (*pb.RebuildStatusReply, error) {
		return m.RebuildStatus(ctx, &pb.RebuildStatusRequest{})
	})
	if err != nil {
		return RebuildInfo{}, err
	}
	return RebuildInfo{LostShards: r.LostShards, LostBytes: r.LostBytes, MovingShards: r.MovingShards, MovingBytes: r.MovingBytes,
		AtRisk: r.AtRisk, Lacking: r.Lacking, Homeless: r.Homeless, Running: r.Running, RebuiltShards: r.RebuiltShards,
		RebuiltBytes: r.RebuiltBytes, RepairedShards: r.RepairedShards, Failed: r.Failed, BytesPerSecond: r.BytesPerSecond,
		ETASeconds: r.EtaS, RebuildAfterMs: r.RebuildAfterMs, Waiting: append([]string{}, r.Waiting...), HeldUpBy: r.HeldUpBy, LastError: r.LastError}, nil
}

// DeviceChange is an administrative action on devices.
type DeviceChange int

// Administrative actions on devices.
const (
	DrainDevices   DeviceChange = iota + 1 // move their shards elsewhere; they take no new ones
	UndrainDevices                         // cancel a drain
	RemoveDevices                          // remove them permanently and rebuild their shards elsewhere
	RemoveAtRisk                           // the same, even if segments are left without redundancy or a rebuild target
)

// ChangeServer applies a change to all devices of a server and returns their IDs.
// Errors: ErrNotFound; ErrNoSpace, ErrFrozen or ErrConflict, naming the volumes, if the
// change would put data at risk.
func (c *Cell) ChangeServer(ctx context.Context, server uint64, change DeviceChange) ([]uint64, error) {
	return c.changeDevices(ctx, pb.MetaClient.ChangeDevices, &pb.ChangeDevicesRequest{Server: server}, change)
}

// ChangeDevice changes one device. Errors as ChangeServer's.
func (c *Cell) ChangeDevice(ctx context.Context, device uint64, change DeviceChange) error {
	_, err := c.changeDevices(ctx, pb.MetaClient.ChangeDevices, &pb.ChangeDevicesRequest{Devices: []uint64{device}}, change)
	return err
}

// MayChangeServer is a dry run of ChangeServer's data safety checks.
func (c *Cell) MayChangeServer(ctx context.Context, server uint64, change DeviceChange) error {
	_, err := c.changeDevices(ctx, pb.MetaClient.MayChangeDevices, &pb.ChangeDevicesRequest{Server: server}, change)
	return err
}

// MayChangeDevice is MayChangeServer for one device.
func (c *Cell) MayChangeDevice(ctx context.Context, device uint64, change DeviceChange) error {
	_, err := c.changeDevices(ctx, pb.MetaClient.MayChangeDevices, &pb.ChangeDevicesRequest{Devices: []uint64{device}}, change)
	return err
}

// devicesCall makes a change of devices, or only judges it.
type devicesCall func(pb.MetaClient, context.Context, *pb.ChangeDevicesRequest, ...grpc.CallOption) (*pb.ChangeDevicesReply, error)

func (c *Cell) changeDevices(ctx context.Context, do devicesCall, r *pb.ChangeDevicesRequest, change DeviceChange) ([]uint64, error) {
	if change == RemoveAtRisk {
		r.AtRisk, change = true, RemoveDevices
	}
	r.Command, r.Change = newCommand(), pb.ChangeDevicesRequest_Change(change)
	reply, err := call(ctx, c, "change devices", func(ctx context.Context, m pb.MetaClient) (*pb.ChangeDevicesReply, error) {
		return do(m, ctx, r)
	})
	return reply.GetDevices(), err
}

// RemoveServer removes a chunk server that is down and holds no shards. Errors:
// ErrNotFound; ErrBusy, with a hint on what to do first.
func (c *Cell) RemoveServer(ctx context.Context, server uint64) error {
	_, err := call(ctx, c, "remove server", func(ctx context.Context, m pb.MetaClient) (*pb.RemoveServerReply, error) {
		return m.RemoveServer(ctx, &pb.RemoveServerRequest{Server: server})
	})
	return err
}

// MayRemoveServer is a dry run of RemoveServer's checks for a known server.
func (c *Cell) MayRemoveServer(ctx context.Context, server uint64) error {
	_, err := call(ctx, c, "remove server", func(ctx context.Context, m pb.MetaClient) (*pb.RemoveServerReply, error) {
		return m.MayRemoveServer(ctx, &pb.RemoveServerRequest{Server: server})
	})
	return err
}

// ScrubInfo is the scrub status of one device.
type ScrubInfo struct {
	Server         uint64         `json:"server"`
	Device         uint64         `json:"device"`
	Running        bool           `json:"running"`
	Deep           bool           `json:"deep"`
	Shards         uint64         `json:"shards"` // checked in this cycle; if idle, in the last one
	Bytes          uint64         `json:"bytes"`
	TotalShards    uint64         `json:"total_shards"`
	TotalBytes     uint64         `json:"total_bytes"`
	Cycles         uint64         `json:"cycles"`  // completed since the server's start
	Found          uint64         `json:"found"`   // missing or corrupt shards found; survives restarts
	Skipped        uint64         `json:"skipped"` // since the server's start: shards not verified, or whose parity was not compared
	Failed         bool           `json:"failed"`  // the device has failed, and is not scrubbed
	ParityCompared uint64         `json:"parity_compared_bytes"`
	ETASeconds     uint64         `json:"eta_s"`
	LateSeconds    uint64         `json:"late_s"`               // projected overrun of the cycle at its current rate
	FinishedAt     time.Time      `json:"finished_at,omitzero"` // of the last cycle; zero: none has finished yet
	NextAt         time.Time      `json:"next_at,omitzero"`     // when the next is due; zero: one is running, or none is scheduled
	Queued         bool           `json:"queued"`               // a requested cycle starts after the running one
	Findings       []ScrubFinding `json:"findings"`             // the latest
	Error          string         `json:"error,omitempty"`      // the server did not answer; Server is the only other field set
}

// Scrub returns the scrub status of all devices. If start is set it starts a cycle on
// each, which also checks parity if deep is set. An unreachable server is listed with an
// error. The call fails only if no server responds.
func (c *Cell) Scrub(ctx context.Context, start, deep bool) ([]ScrubInfo, error) {
	servers, err := c.Servers(ctx)
	if err != nil {
		return nil, err
	}
	answers := make([][]ScrubInfo, len(servers))
	var group errgroup.Group
	group.SetLimit(maxScrubCalls)
	for i, s := range servers {
		group.Go(func() error { answers[i] = c.scrubOne(ctx, s, start, deep); return nil })
	}
	_ = group.Wait() // each answer holds its own error
	var list []ScrubInfo
	answered := len(servers) == 0
	for _, a := range answers {
		answered = answered || a == nil || a[0].Error == ""
		list = append(list, a...)
	}
	if !answered {
		return nil, errs.New(errs.Unavailable, "scrub", "no chunk server answers: %s", list[0].Error)
	}
	dropEchoes(list)
	c.addOutcomes(ctx, list)
	return list, nil
}

func (c *Cell) scrubOne(ctx context.Context, s ServerInfo, start, deep bool) (list []ScrubInfo) {
	conn, err := c.session.Conn.Pool().Get(s.Control)
	var r *pb.ScrubReply
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, scrubTimeout)
		defer cancel()
		r, err = pb.NewChunkClient(conn).Scrub(ctx, &pb.ScrubRequest{Start: start, Deep: deep})
	}
	if err != nil {
		return []ScrubInfo{{Server: s.ID, Findings: []ScrubFinding{}, Error: pb.FromStatus(err).Error()}}
	}
	for _, d := range r.Devices {
		info := ScrubInfo{Server: s.ID, Device: d.Device, Running: d.Running, Deep: d.Deep, Shards: d.Shards, Bytes: d.Bytes,
			TotalShards: d.TotalShards, TotalBytes: d.TotalBytes, Cycles: d.Cycles, Found: d.Found, Skipped: d.Skipped, Failed: d.Failed,
			ParityCompared: d.ParityCompared, ETASeconds: d.EtaS, LateSeconds: d.LateS, Findings: []ScrubFinding{},
			FinishedAt: unixTime(d.FinishedUnix), NextAt: unixTime(d.NextUnix), Queued: d.Queued}
		for _, f := range d.Findings {
			info.Findings = append(info.Findings, findingIn(f))
		}
		list = append(list, info)
	}
	return list
}

// unixTime gives the zero time for 0.
func unixTime(seconds int64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}
