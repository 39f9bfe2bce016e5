package calibrate

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/sched"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/vfs"
)

const (
	// workers is the number of I/Os in flight at a time.
	workers = 16
	// fileBytes is the maximum size of the test file.
	fileBytes = 128 << 20
	// long and short are the two I/O sizes, in bytes.
	long, short = sched.Quantum, layout.BlockSize
)

// Result holds the rates, per second, that were measured on a device.
type Result struct {
	ReadBytes, WriteBytes int64 // with 256 KiB I/Os; the time to sync the writes is included
	ReadOps, WriteOps     int64 // with 4 KiB I/Os
	Took                  time.Duration
}

// Rate returns the capacity that admission control may assume, which is the lower of the read and write rates.
func (r Result) Rate() qos.Rate {
	return qos.Rate{Bytes: min(r.ReadBytes, r.WriteBytes), Ops: min(r.ReadOps, r.WriteOps)}
}

// File is a scratch file on the device. *store.Trial implements it.
type File interface {
	Size() int64
	Write(p []byte, off int64, durable bool) error
	Read(p []byte, off int64) error
	Sync() error
	Close() error
}

// Device is a device to measure.
type Device struct {
	// New creates a file of size bytes. It stops early, with a shorter file, once enough returns true.
	New   func(size int64, enough func() bool) (File, error)
	Sched sched.Scheduler
	// Disk is the underlying disk, if known. Other I/O on it, such as that of devices being measured at the
	// same time, counts towards the result.
	Disk Disk
}

// Run measures a device for at most the given duration, or until ctx ends. It returns NoSpace, or an error from
// the device or the scheduler.
func Run(ctx context.Context, d Device, maxTime time.Duration) (r Result, err error) {
	start := time.Now()
	phase := maxTime / 5 // four phases; the rest is for creating the file, and for I/O still in flight
	trial, err := d.New(fileBytes, func() bool { return time.Since(start) > phase })
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, trial.Close()) }()
	half := trial.Size() / 2 / long * long
	m := meter{ctx: ctx, dev: d, trial: trial, length: phase}
	r.WriteBytes, _, err = m.measure(err, workload{write: true, piece: long, from: 0, to: max(half, short), repeat: true})
	_, r.WriteOps, err = m.measure(err, workload{write: true, piece: short, from: half, to: trial.Size(), repeat: true})
	r.ReadBytes, _, err = m.measure(err, workload{piece: long, from: 0, to: max(half, short)})
	_, r.ReadOps, err = m.measure(err, workload{piece: short, from: half, to: trial.Size()})
	r.Took = time.Since(start)
	return r, err
}

// workload describes the I/O of one phase: it reads or writes a range of the file, once or repeatedly.
type workload struct {
	write    bool
	repeat   bool
	piece    int
	from, to int64
}

// meter runs the phases of a measurement.
type meter struct {
	ctx    context.Context
	dev    Device
	trial  File
	length time.Duration
}

// measure runs a phase and returns the bytes and operations per second that the device completed.
func (m *meter) measure(before error, r workload) (bytes, ops int64, err error) {
	if before != nil {
		return 0, 0, before
	}
	if err := m.ctx.Err(); err != nil {
		return 0, 0, err
	}
	start, was, onDisk := time.Now(), m.scheduled(r.write), m.onDisk(r.write)
	own, err := m.runWorkers(r, start.Add(m.length))
	if err == nil && r.write {
		err = m.trial.Sync()
	}
	now, nowOnDisk, seconds := m.scheduled(r.write), m.onDisk(r.write), max(time.Since(start), time.Microsecond).Seconds()
	// If the scheduler keeps no statistics, this phase's own count is used.
	bytes, ops = max(own*int64(r.piece), now.Bytes-was.Bytes, nowOnDisk.Bytes-onDisk.Bytes), max(own, now.Ops-was.Ops, nowOnDisk.Ops-onDisk.Ops)
	return int64(float64(bytes) / seconds), int64(float64(ops) / seconds), err
}

// scheduled returns the total that the device has read or written through its scheduler.
func (m *meter) scheduled(write bool) (sum qos.Rate) {
	for _, f := range m.dev.Sched.Stats().Flows {
		if write {
			sum.Bytes, sum.Ops = sum.Bytes+int64(f.WroteBytes), sum.Ops+int64(f.Writes)
		} else {
			sum.Bytes, sum.Ops = sum.Bytes+int64(f.ReadBytes), sum.Ops+int64(f.Reads)
		}
	}
	return sum
}

func (m *meter) onDisk(write bool) qos.Rate {
	w := m.dev.Disk.Totals()
	if write {
		return qos.Rate{Bytes: int64(w[WriteBytes]), Ops: int64(w[WriteOps])}
	}
	return qos.Rate{Bytes: int64(w[ReadBytes]), Ops: int64(w[ReadOps])}
}

// runWorkers issues the phase's I/Os from concurrent workers until the phase ends, and returns how many completed.
func (m *meter) runWorkers(r workload, end time.Time) (int64, error) {
	var wg sync.WaitGroup
	var next, done atomic.Int64
	var once sync.Once
	var failed error
	for range workers {
		wg.Go(func() {
			b := vfs.AlignedBytes(r.piece)
			rand.NewChaCha8([32]byte{}).Read(b) // random data, because some devices do not store zeros
			for time.Now().Before(end) {
				at, ok := r.offset(next.Add(1) - 1)
				if !ok {
					return
				}
				if err := m.piece(r, b[:min(int64(r.piece), r.to-at)], at); err != nil {
					once.Do(func() { failed = err })
					return
				}
				done.Add(1)
			}
		})
	}
	wg.Wait()
	return done.Load(), failed
}

// stride spreads small I/Os over the file, so that consecutive ones are not adjacent. It is coprime with any block
// count that is a power of two.
const stride = 1021

// offset returns the offset of the n-th I/O. ok is false once a single pass has covered the range.
func (r *workload) offset(n int64) (at int64, ok bool) {
	count := max(1, (r.to-r.from)/int64(r.piece))
	if n >= count && !r.repeat {
		return 0, false
	}
	if r.piece == short {
		n *= stride
	}
	return r.from + n%count*int64(r.piece), true
}

func (m *meter) piece(r workload, b []byte, at int64) (err error) {
	tag := sched.Tag{Class: sched.TrialKey.Class, Tenant: sched.TrialKey.Tenant, Write: r.write, Bytes: len(b)}
	schedErr := m.dev.Sched.Do(m.ctx, tag, func() {
		if r.write {
			err = m.trial.Write(b, at, false)
		} else {
			err = m.trial.Read(b, at)
		}
	})
	return errors.Join(schedErr, err)
}
