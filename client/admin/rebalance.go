package admin

import (
	"context"

	"strake/client/internal/session"
	"strake/proto/pb"
)

// RebalanceChange starts or stops a rebalance.
type RebalanceChange int

// Rebalance actions. The zero value only requests the status.
const (
	StartRebalance RebalanceChange = iota + 1
	StopRebalance                  // moves in progress end cleanly
)

// RebalanceInfo describes how evenly the devices are filled, and the progress of a
// rebalance. Counts restart when the metadata leader changes.
type RebalanceInfo struct {
	Running        bool         `json:"running"`
	SpreadPermille uint64       `json:"spread_permille"` // between the fullest device and the emptiest
	GoalPermille   uint64       `json:"goal_permille"`   // the spread at which a rebalance is done
	LeftBytes      uint64       `json:"left_bytes"`      // the minimum that must still move
	Tasks          uint64       `json:"tasks"`           // moves in progress
	MovedShards    uint64       `json:"moved_shards"`
	MovedBytes     uint64       `json:"moved_bytes"`
	BytesPerSecond uint64       `json:"bytes_per_s"` // recent rate, rebuilds included
	ETASeconds     uint64       `json:"eta_s"`       // 0 means nothing to do, or unknown
	Devices        []DeviceFill `json:"devices"`     // the fullest first
	// RackMovesPaused reports whether the moves that spread segments over zones and racks are paused.
	RackMovesPaused bool `json:"rack_moves_paused,omitempty"`
}

// DeviceFill is a device's usage once the moves in progress complete.
type DeviceFill struct {
	Device     uint64 `json:"device"`
	Server     uint64 `json:"server"`
	TotalBytes uint64 `json:"total_bytes"`
	HeldBytes  uint64 `json:"held_bytes"`
}

// Rebalance starts or stops a rebalance and returns its status. A zero change only
// returns the status. A rebalance ends when the devices are evenly filled; starting one
// that is running has no effect.
func (c *Client) Rebalance(ctx context.Context, change RebalanceChange) (RebalanceInfo, error) {
	request := &pb.RebalanceRequest{Command: c.session.NewCommand(), Change: pb.RebalanceRequest_Change(change)}
	r, err := session.Call(ctx, c.session, "rebalance", pb.MetaClient.Rebalance, request)
	if err != nil {
		return RebalanceInfo{}, err
	}
	info := RebalanceInfo{Running: r.Running, SpreadPermille: r.SpreadPermille, GoalPermille: r.GoalPermille, LeftBytes: r.LeftBytes, Tasks: r.Tasks,
		MovedShards: r.MovedShards, MovedBytes: r.MovedBytes, BytesPerSecond: r.BytesPerSecond, ETASeconds: r.EtaS, Devices: []DeviceFill{},
		RackMovesPaused: r.RackMovesPaused}
	for _, f := range r.Fills {
		info.Devices = append(info.Devices, DeviceFill{f.Device, f.Server, f.TotalBytes, f.HeldBytes})
	}
	return info, nil
}
