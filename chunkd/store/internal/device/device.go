package device

import (
	"sync"
	"sync/atomic"

	"strake/internal/errs"
	"strake/internal/vfs"
)

// traffic is the category in which an FS counts written bytes.
type traffic uint8

const (
	DataTraffic traffic = iota
	LogTraffic
	IndexTraffic

	traffics
)

// Device holds what every FS of a store shares: the failure latch and the counters.
//
// After a failed fsync the kernel may mark the pages clean, so the next fsync would succeed
// although data was lost. The first error of a Sync or SyncDir is therefore latched here, where
// every call checks it. From then on nothing reaches the disk, not even Pebble's background work.
type Device struct {
	failure        atomic.Pointer[errs.Error]
	Failed         chan struct{} // closed by the first failure that is not Close
	Disk           vfs.FS        // the file system with the superblock, which WrapRead reads to test the drive
	once           sync.Once
	releaseReserve func() bool  // releases the ballast; reports whether to retry the call
	CloseIdle      func()       // closes idle files
	FlushEarly     func() bool  // see store.Options; may be nil
	unflushed      atomic.Int64 // bytes of direct writes since the last early flush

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

// Refuse takes the device out of service for a reason other than a disk error.
func (d *Device) Refuse(why error) {
	if d.failure.CompareAndSwap(nil, &errs.Error{Op: "device", Kind: errs.Unavailable, Message: "is out of service", Cause: why, Hint: errs.HintOf(why)}) {
		d.once.Do(func() { close(d.Failed) })
	}
}

// Close makes all later calls return Closed. It does not close Failed.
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
