package admin

import (
	"context"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/proto/pb"
)

// calibrateTimeout bounds one server's calibration: the server takes ten seconds at
// most.
const calibrateTimeout = 15 * time.Second

// Calibration is a device's measured throughput.
type Calibration struct {
	Server     uint64 `json:"server"`
	Device     uint64 `json:"device"`
	ReadBytes  uint64 `json:"read_bytes_per_s"`  // in 256 KiB requests
	WriteBytes uint64 `json:"write_bytes_per_s"` // in 256 KiB requests, durable at the end
	ReadOps    uint64 `json:"read_ops_per_s"`    // in 4 KiB requests
	WriteOps   uint64 `json:"write_ops_per_s"`   // in 4 KiB requests, durable at the end
	TookMs     uint64 `json:"took_ms"`
	Error      string `json:"error,omitempty"` // why it was not measured; the rates are then 0
}

// Calibrate measures the devices of a chunk server, or of all if server is 0, while they
// keep serving. most limits the duration; 0 selects the maximum of 8 s. Admission
// control uses the results from the next heartbeat on. A device that could not be
// measured is listed with an error. Errors: ErrNotFound, ErrPermissionDenied, and
// ErrUnavailable if no device was measured.
func (c *Client) Calibrate(ctx context.Context, server uint64, most time.Duration) ([]Calibration, error) {
	servers, err := c.Servers(ctx)
	if err != nil {
		return nil, err
	}
	var asked []ServerInfo
	for _, s := range servers {
		if server == 0 || s.ID == server {
			asked = append(asked, s)
		}
	}
	if server != 0 && len(asked) == 0 {
		return nil, errs.New(errs.NotFound, "calibrate", "server %d does not exist", server).WithHint("`strake server ls` lists them")
	}
	var refused refusals
	answers := eachServer(asked, func(s ServerInfo) []Calibration { return c.calibrateOne(ctx, s, most, &refused) })
	var list []Calibration
	measured := false
	for _, d := range slices.Concat(answers...) {
		measured = measured || d.Error == ""
		list = append(list, d)
	}
	if len(list) > 0 && !measured {
		return nil, refused.orUnavailable("calibrate", "no device was measured: %s", list[0].Error)
	}
	return list, ctx.Err()
}

func (c *Client) calibrateOne(ctx context.Context, s ServerInfo, most time.Duration, refused *refusals) (list []Calibration) {
	request := &pb.CalibrateRequest{MostMs: uint32(min(max(0, most), calibrateTimeout).Milliseconds())}
	r, err := callServer(ctx, c, s, calibrateTimeout, pb.ChunkClient.Calibrate, request)
	if err != nil {
		return []Calibration{{Server: s.ID, Error: refused.note(err)}}
	}
	for _, d := range r.Devices {
		list = append(list, Calibration{s.ID, d.Device, d.ReadBytesPerS, d.WriteBytesPerS, d.ReadOpsPerS, d.WriteOpsPerS, d.TookMs, d.Message})
	}
	return list
}
