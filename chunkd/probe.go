package chunkd

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"strake/chunkd/store"
	"strake/internal/iotimeout"
	"strake/internal/vfs"
	"strake/proto/pb"
)

const (
	// probeEvery is the mean probe interval. The actual interval is random, so that a periodic stall cannot
	// escape all probes.
	probeEvery = time.Second
	// A device is probed suspectTimes as often for suspectFor after the leader has named it as suspected.
	suspectTimes = 4
	suspectFor   = 2 * time.Second
	// checkEvery is the interval at which the device's directory is checked.
	checkEvery = 2 * time.Second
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
	device *device

	mu             sync.Mutex
	inFlight       *iotimeout.Watchdog // guarded by mu: times the probe in flight; nil if none
	unreported     []*pb.DeviceLatency // guarded by mu: the latest successful probes since the last report
	suspectedUntil time.Time           // guarded by mu
	counted        uint64              // guarded by mu: total bytes transferred at the last report
	at             time.Time           // guarded by mu: time of the last report
}

func newProber(d *device) *prober { return &prober{device: d} }

// run probes until ctx ends or the device fails.
func (p *prober) run(ctx context.Context) {
	checks := time.NewTicker(checkEvery)
	defer checks.Stop()
	due := time.NewTimer(checkEvery) // A new device first creates the file for its calibration.
	defer due.Stop()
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
		case <-checks.C:
			p.checkDirectory()
			continue
		case <-due.C:
		}
		due.Reset(p.interval())
		p.begin()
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

func (p *prober) interval() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	mean := probeEvery
	if time.Now().Before(p.suspectedUntil) {
		mean /= suspectTimes
	}
	return mean/2 + rand.N(mean)
}

func (p *prober) checkDirectory() {
	p.begin()
	defer p.end()
	p.device.store.CheckDirectory()
	p.device.condition.tryCreate(p.device.dir)
}

// begin starts or restarts the timer of a probe.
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

// inFlightFor returns the age of the probe in flight, excluding pauses of the process, or 0 if there is none.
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
		p.unreported = append(p.unreported, &pb.DeviceLatency{ReadNs: uint64(read), WriteNs: uint64(write)})
		p.unreported = p.unreported[max(len(p.unreported)-suspectTimes, 0):]
	}
}

// report returns the new results for a heartbeat, or else an overdue probe.
func (p *prober) report(now time.Time) []*pb.DeviceLatency {
	moved, inFlightFor := p.device.store.Counters(), p.inFlightFor()
	p.mu.Lock()
	defer p.mu.Unlock()
	results := p.unreported
	if inFlightFor > overdue {
		results = []*pb.DeviceLatency{{WriteNs: uint64(inFlightFor)}}
	}
	if len(results) == 0 {
		return nil
	}
	bytes, seconds := moved.DataBytes+moved.LogBytes+moved.ReadBytes, now.Sub(p.at).Seconds()
	for _, result := range results {
		result.Device = uint64(p.device.store.Superblock().Device)
		if !p.at.IsZero() && seconds > 0 {
			result.BytesPerS = uint64(float64(bytes-p.counted) / seconds)
		}
	}
	p.unreported, p.counted, p.at = nil, bytes, now
	return results
}

// suspect makes probes more frequent for a while.
func (p *prober) suspect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.suspectedUntil = time.Now().Add(suspectFor)
}
