package chunkd

import (
	"context"
	"sync"
	"time"

	"strake/chunkd/store"
	"strake/internal/iotimeout"
	"strake/internal/vfs"
	"strake/proto/pb"
)

const (
	// probeEvery is the probe interval. A device suspected of being slow is also probed at each heartbeat.
	probeEvery = 2 * time.Second
	// A probe writes and reads probeBytes. Successive probes cycle through a file of probeFile bytes.
	probeBytes = 4096
	probeFile  = 16 * probeBytes
	// overdue is the age after which a probe in flight is reported, with its age as the latency.
	overdue = time.Second
	// hungAfter is the age after which a probe in flight marks the device down. The kernel fails I/O to a
	// local drive after 30 s, but other devices can hang forever, and their shards must be rebuilt elsewhere.
	// The device is reported up again once it responds.
	hungAfter = 30 * time.Second
)

// prober measures the latency of a small durable write and a small read on one device, under its current load.
// The metadata leader compares the results with those of other servers' devices.
type prober struct {
	device    *device
	triggered chan struct{} // capacity 1: requests an immediate probe

	mu         sync.Mutex
	write      time.Duration       // guarded by mu: write latency of the last successful probe
	read       time.Duration       // guarded by mu: its read latency
	inFlight   *iotimeout.Watchdog // guarded by mu: times the probe in flight; nil if none
	unreported bool                // guarded by mu: a probe has succeeded since the last report
	counted    uint64              // guarded by mu: total bytes transferred at the last report
	at         time.Time           // guarded by mu: time of the last report
}

func newProber(d *device) *prober { return &prober{device: d, triggered: make(chan struct{}, 1)} }

// run probes until ctx ends or the device fails.
func (p *prober) run(ctx context.Context) {
	ticker := time.NewTicker(probeEvery)
	defer ticker.Stop()
	var trial *store.Trial
	defer func() {
		if trial != nil {
			_ = trial.Close() // the file is unlinked and holds no data
		}
	}()
	b := vfs.AlignedBytes(probeBytes)
	for round := int64(0); ; round++ {
		select {
		case <-ctx.Done():
			return
		case <-p.device.store.Failed():
			return
		case <-ticker.C:
		case <-p.triggered:
		}
		p.begin()
		p.device.store.CheckDirectory()
		p.device.condition.tryCreate(p.device.dir)
		if trial == nil {
			var err error
			if trial, err = p.device.store.NewTrial(probeFile, func() bool { return false }); err != nil {
				p.end()
				continue // usually a full device, whose latency does not matter
			}
		}
		p.probe(trial, b, round*probeBytes%probeFile)
	}
}

// begin starts the clock of a probe, or starts it again.
func (p *prober) begin() {
	p.end()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight = iotimeout.Watch(hungAfter, nil)
}

// end records that no probe is in flight.
func (p *prober) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.inFlight != nil {
		p.inFlight.Stop()
		p.inFlight = nil
	}
}

// inFlightFor returns the age of the probe in flight without pauses of the process, or 0 if there is none.
func (p *prober) inFlightFor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.inFlight == nil {
		return 0
	}
	return p.inFlight.Elapsed()
}

func (p *prober) probe(t *store.Trial, b []byte, at int64) {
	p.begin()
	err := t.Write(b, at, true)
	write := p.inFlightFor()
	if err == nil {
		err = t.Read(b, at)
	}
	read := max(0, p.inFlightFor()-write)
	p.end()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil { // a failed probe yields no sample; the store detects device failures itself
		p.write, p.read, p.unreported = write, read, true
	}
}

// report returns the latency for a heartbeat, or nil if there is no new result and no overdue probe.
func (p *prober) report(now time.Time) *pb.DeviceLatency {
	moved, inFlightFor := p.device.store.Counters(), p.inFlightFor()
	p.mu.Lock()
	defer p.mu.Unlock()
	out := &pb.DeviceLatency{Device: uint64(p.device.store.Superblock().Device), ReadNs: uint64(p.read), WriteNs: uint64(p.write)}
	if inFlightFor > overdue {
		out.ReadNs, out.WriteNs = 0, uint64(inFlightFor)
	} else if !p.unreported {
		return nil
	}
	p.unreported = false
	bytes := moved.DataBytes + moved.LogBytes + moved.ReadBytes
	if seconds := now.Sub(p.at).Seconds(); !p.at.IsZero() && seconds > 0 {
		out.BytesPerS = uint64(float64(bytes-p.counted) / seconds)
	}
	p.counted, p.at = bytes, now
	return out
}

// trigger requests an immediate probe. It does not block.
func (p *prober) trigger() {
	select {
	case p.triggered <- struct{}{}:
	default:
	}
}
