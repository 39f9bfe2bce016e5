package chunkd

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/chunkd/calibrate"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	// maxCalibration bounds a requested calibration, so that it takes under ten seconds including the I/O
	// still in flight at its end. startCalibration bounds the calibration of a device at startup.
	maxCalibration   = 8 * time.Second
	startCalibration = time.Second
)

// calibrations runs device calibrations and keeps their results in memory. It is safe for concurrent use.
type calibrations struct {
	devices func() []measurable

	mu      sync.Mutex
	found   map[layout.DeviceID]calibrated // guarded by mu
	running map[layout.DeviceID]bool       // guarded by mu
}

// measurable is a device with its id.
type measurable struct {
	id layout.DeviceID
	calibrate.Device
}

// calibrated is a device's measured capacity and the time of the measurement.
type calibrated struct {
	*calibrate.Estimate // only the heartbeat goroutine uses it
	at                  time.Time
}

// trial creates a scratch file for measuring the device.
func (d *device) trial(size int64, enough func() bool) (calibrate.File, error) {
	t, err := d.store.NewTrial(size, enough)
	if err != nil {
		return nil, err
	}
	return t, nil
}

func newCalibrations(devices func() []measurable) *calibrations {
	return &calibrations{devices: devices, found: map[layout.DeviceID]calibrated{}, running: map[layout.DeviceID]bool{}}
}

// of returns a device's latest calibration, or false if it has none.
func (c *calibrations) of(id layout.DeviceID) (calibrated, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, ok := c.found[id]
	return f, ok
}

// Calibrate implements pb.ChunkServer. It measures the devices in parallel.
func (c *calibrations) Calibrate(ctx context.Context, r *pb.CalibrateRequest) (*pb.CalibrateReply, error) {
	devices := c.devices()
	for _, id := range r.GetDevices() {
		if !slices.ContainsFunc(devices, func(d measurable) bool { return uint64(d.id) == id }) {
			return nil, errs.New(errs.NotHere, "calibrate", "device %d is not on this server", id)
		}
	}
	if len(r.GetDevices()) > 0 {
		devices = slices.DeleteFunc(devices, func(d measurable) bool { return !slices.Contains(r.GetDevices(), uint64(d.id)) })
	}
	most := time.Duration(r.GetMostMs()) * time.Millisecond
	if most <= 0 || most > maxCalibration {
		most = maxCalibration
	}
	reply := &pb.CalibrateReply{Devices: make([]*pb.Calibration, len(devices))}
	var wg sync.WaitGroup
	for i, d := range devices {
		wg.Go(func() { reply.Devices[i] = c.measure(ctx, d, most) })
	}
	wg.Wait()
	return reply, nil
}

// measure calibrates a device. It reports Busy if the device is already being calibrated.
func (c *calibrations) measure(ctx context.Context, d measurable, most time.Duration) *pb.Calibration {
	out := &pb.Calibration{Device: uint64(d.id)}
	r, err := calibrate.Result{}, error(nil)
	if c.begin(d.id) {
		r, err = calibrate.Run(ctx, d.Device, most)
		c.end(d.id, r, err)
	} else {
		err = errs.New(errs.Busy, "calibrate", "device %d is being measured", d.id).WithHint("ask again in a few seconds")
	}
	if err != nil {
		out.Kind, out.Message = uint32(errs.KindOf(err)), err.Error()
		return out
	}
	out.ReadBytesPerS, out.WriteBytesPerS, out.ReadOpsPerS, out.WriteOpsPerS = uint64(r.ReadBytes), uint64(r.WriteBytes), uint64(r.ReadOps), uint64(r.WriteOps)
	out.TookMs = uint64(r.Took.Milliseconds())
	return out
}

func (c *calibrations) begin(id layout.DeviceID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[id] {
		return false
	}
	c.running[id] = true
	return true
}

func (c *calibrations) end(id layout.DeviceID, r calibrate.Result, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, id)
	if err == nil {
		rates := calibrate.Work{calibrate.ReadBytes: float64(r.ReadBytes), calibrate.WriteBytes: float64(r.WriteBytes), calibrate.ReadOps: float64(r.ReadOps), calibrate.WriteOps: float64(r.WriteOps)}
		c.found[id] = calibrated{calibrate.NewEstimate(rates), time.Now()}
	}
}

// calibrateAll briefly calibrates each device, one at a time.
func (s *Server) calibrateAll(ctx context.Context) {
	for _, d := range s.calibrations.devices() {
		if out := s.calibrations.measure(ctx, d, startCalibration); out.Kind != 0 && ctx.Err() == nil {
			s.log.Warn("device not calibrated", "device", d.id, "err", out.Message)
		}
	}
}
