package device

import (
	"sync"
	"sync/atomic"

	"strake/internal/errs"
)

// traffic is what a gate's bytes are counted as.
type traffic uint8

const (
	DataTraffic traffic = iota
	LogTraffic
	IndexTraffic

	traffics
)

// Device is what all gates of a store share: the latch and the counters.
//
// The latch. After a failed fsync the kernel may mark the pages clean, and the
// next fsync would succeed for bytes that are lost. So the first error of a
// Sync or SyncDir latches here, at the one place that every call passes, and
// from then on nothing reaches the disk any more, not even Pebble's background
// work.
type Device struct {
	failure        atomic.Pointer[errs.Error]
	Failed         chan struct{} // closed by the first failure that is not Close
	once           sync.Once
	releaseReserve func() bool // gives up the reserve; true when the call may be tried again
	CloseIdle      func()      // closes idle files

	Written                     [traffics]atomic.Uint64
	Read, Syncs, Copies, Copied atomic.Uint64
}

func New() *Device {
	return &Device{Failed: make(chan struct{}), releaseReserve: func() bool { return false }, CloseIdle: func() {}}
}

// Fail records the first error and closes Failed.
func (d *Device) Fail(err error) error {
	e := &errs.Error{Op: "device", Kind: errs.Unavailable, Message: "failed and is out of service", Cause: err,
		Hint: "check the drive; `strake device replace` rebuilds its shards elsewhere, and refuses if data would be lost"}
	if d.failure.CompareAndSwap(nil, e) {
		d.once.Do(func() { close(d.Failed) })
	}
	return d.failure.Load()
}

// Refuse latches a reason that is not the disk's.
func (d *Device) Refuse(why error) {
	if d.failure.CompareAndSwap(nil, &errs.Error{Op: "device", Kind: errs.Unavailable, Message: "is out of service", Cause: why, Hint: errs.HintOf(why)}) {
		d.once.Do(func() { close(d.Failed) })
	}
}

// Close refuses every later call, without calling it a failure.
func (d *Device) Close() {
	d.failure.CompareAndSwap(nil, errs.New(errs.Closed, "device", "the store is closed"))
}

func (d *Device) Err() error {
	if e := d.failure.Load(); e != nil {
		return e
	}
	return nil
}

// synced latches the error of a sync.
func (d *Device) synced(err error) error {
	d.Syncs.Add(1)
	if err != nil && !outOfFiles(err) { // a directory that could not be opened has lost nothing
		return d.Fail(err)
	}
	return err
}

const (
	SuperblockFile = "SUPERBLOCK"
	SuperblockTemp = "SUPERBLOCK.tmp"
	LockFile       = "LOCK"
	ReserveFile    = "RESERVE"
	TrialFile      = "TRIAL"
	ShardDir       = "shards"
	LogDir         = "log"
	IndexDir       = "index"
)
