package admin

import (
	"context"

	"strake/client/internal/session"
	"strake/proto/pb"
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
	Homeless       uint64   `json:"segments_homeless"` // have a shard for which no target device is available
	Running        uint64   `json:"running"`
	RebuiltShards  uint64   `json:"rebuilt_shards"`
	RebuiltBytes   uint64   `json:"rebuilt_bytes"`
	RepairedShards uint64   `json:"repaired_shards"` // in place
	Failed         uint64   `json:"failed"`
	BytesPerSecond uint64   `json:"bytes_per_s"`
	ETASeconds     uint64   `json:"eta_s"`                // 0 means nothing to do, or unknown
	RebuildAfterMs uint64   `json:"rebuild_after_ms"`     // how long a server may be down before its shards are rebuilt
	Waiting        []string `json:"waiting"`              // servers that are down but not yet marked lost
	HeldUpBy       string   `json:"held_up_by,omitempty"` // what is left to do while no shard is lost or moving
	LastError      string   `json:"last_error,omitempty"`
}

// Rebuild returns the progress of the rebuild of lost shards.
func (c *Client) Rebuild(ctx context.Context) (RebuildInfo, error) {
	r, err := session.Call(ctx, c.session, "get rebuild status", pb.MetaClient.RebuildStatus, &pb.RebuildStatusRequest{})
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
	RemoveAtRisk                           // like RemoveDevices, even if segments are left without redundancy or a rebuild target
)

// ChangeServer applies a change to all devices of a server and returns their IDs.
// Errors: ErrNotFound; ErrNoSpace, ErrFrozen or ErrConflict, naming the volumes, if the
// change would put data at risk.
func (c *Client) ChangeServer(ctx context.Context, server uint64, change DeviceChange) ([]uint64, error) {
	return c.changeDevices(ctx, pb.MetaClient.ChangeDevices, &pb.ChangeDevicesRequest{Server: server}, change)
}

// ChangeDevice changes one device. It returns the same errors as ChangeServer.
func (c *Client) ChangeDevice(ctx context.Context, device uint64, change DeviceChange) error {
	_, err := c.changeDevices(ctx, pb.MetaClient.ChangeDevices, &pb.ChangeDevicesRequest{Devices: []uint64{device}}, change)
	return err
}

// MayChangeServer is a dry run of ChangeServer's data safety checks.
func (c *Client) MayChangeServer(ctx context.Context, server uint64, change DeviceChange) error {
	_, err := c.changeDevices(ctx, pb.MetaClient.MayChangeDevices, &pb.ChangeDevicesRequest{Server: server}, change)
	return err
}

// MayChangeDevice is like MayChangeServer, for one device.
func (c *Client) MayChangeDevice(ctx context.Context, device uint64, change DeviceChange) error {
	_, err := c.changeDevices(ctx, pb.MetaClient.MayChangeDevices, &pb.ChangeDevicesRequest{Devices: []uint64{device}}, change)
	return err
}

// devicesCall is the method that changes devices, or the one that only checks the change.
type devicesCall = session.Method[*pb.ChangeDevicesRequest, *pb.ChangeDevicesReply]

func (c *Client) changeDevices(ctx context.Context, do devicesCall, r *pb.ChangeDevicesRequest, change DeviceChange) ([]uint64, error) {
	if change == RemoveAtRisk {
		r.AtRisk, change = true, RemoveDevices
	}
	r.Command, r.Change = c.session.NewCommand(), pb.ChangeDevicesRequest_Change(change)
	reply, err := session.Call(ctx, c.session, "change devices", do, r)
	return reply.GetDevices(), err
}

// RemoveServer removes a chunk server that is down and holds no shards, and revokes its key unless another
// server uses the same key. Errors: ErrNotFound; ErrBusy, with a hint on what to do first.
func (c *Client) RemoveServer(ctx context.Context, server uint64) error {
	_, err := c.RetireServer(ctx, server, true)
	return err
}

// Retired reports what happened to the certificates of a removed server.
type Retired struct {
	Revoked  []string // key IDs
	Warnings []string // warnings about the access that the server's machine still has
}

// RetireServer is like RemoveServer, but revokes the server's key only if revoke is set, and reports what
// it revoked.
func (c *Client) RetireServer(ctx context.Context, server uint64, revoke bool) (Retired, error) {
	r, err := session.Call(ctx, c.session, "remove server", pb.MetaClient.RemoveServer, &pb.RemoveServerRequest{Server: server, KeepCertificate: !revoke})
	return Retired{r.GetRevoked(), r.GetWarnings()}, err
}

// MayRemoveServer is a dry run of RemoveServer's checks for a known server.
func (c *Client) MayRemoveServer(ctx context.Context, server uint64) error {
	_, err := session.Call(ctx, c.session, "remove server", pb.MetaClient.MayRemoveServer, &pb.RemoveServerRequest{Server: server})
	return err
}
