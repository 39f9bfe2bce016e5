package device

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"time"

	"strake/internal/vfs"
)

// FS is a vfs.FS that counts traffic and refuses all calls once the device has failed.
//
// Errors are hidden from the index: a failed mutation fails the device, and it and all later
// ones appear to succeed but write nothing. Pebble would retry a failed flush for ever, and
// panics unrecoverably when it cannot create a log or sync a directory, which would take down
// the server's other devices. No client is misled, because the store checks the device before
// it acknowledges anything. When the index finds the disk full, the ballast is released and
// the call is retried first.
type FS struct {
	Below vfs.FS
	dev   *Device
	kind  traffic
	// queue, if not nil, schedules syncs. It is set for the index, because Pebble is unaware of the scheduler.
	queue Queue
	// ballast, if not nil, admits writes. It is set for data files.
	ballast *Ballast
}

// Guard returns fsys behind the device's latch, with its writes counted as kind. If queue is
// not nil, syncs wait for it.
func (d *Device) Guard(fsys vfs.FS, kind traffic, queue Queue) *FS {
	return &FS{Below: fsys, dev: d, kind: kind, queue: queue}
}

// dispatch runs work, which writes n bytes to the device, through the queue if there is one.
func (g *FS) dispatch(n int64, work func()) {
	if g.queue == nil {
		work()
		return
	}
	g.queue.Turn(int(n), work)
}

var _ vfs.FS = (*FS)(nil)

// dropped reports whether to skip a mutation because the device is out of service, and what to return.
func (g *FS) dropped() (drop bool, err error) {
	err = g.dev.Err()
	if err != nil && g.kind == IndexTraffic {
		return true, nil
	}
	return err != nil, err
}

// retryWithReserve reports whether the index found the disk full and releasing the ballast
// made room.
func (g *FS) retryWithReserve(err error) bool {
	return g.kind == IndexTraffic && errors.Is(err, syscall.ENOSPC) && g.dev.releaseReserve()
}

// reported returns the error that the caller of a failed mutation sees.
func (g *FS) reported(err error) error {
	if err == nil || g.kind != IndexTraffic || errors.Is(err, fs.ErrExist) {
		return err
	}
	_ = g.dev.Fail(fmt.Errorf("index: %w", err))
	return nil
}

func (g *FS) mutate(call func() error) error {
	if drop, err := g.dropped(); drop {
		return err
	}
	err := g.withFiles(call)
	if err != nil && g.retryWithReserve(err) {
		err = call()
	}
	return g.reported(err)
}

func (g *FS) query(call func() error) error {
	if err := g.dev.Err(); err != nil {
		return err
	}
	return g.withFiles(call)
}

// syncDir syncs a directory and latches its error.
func (g *FS) syncDir(path string) error {
	return g.mutate(func() error { return g.dev.synced(g.Below.SyncDir(path)) })
}

// Create syncs the directory after it creates an index manifest, and Remove syncs it before it
// removes a marker, so that the new marker is durable first. Pebble relies on directory changes
// becoming durable in order, which vfs does not guarantee.
func (g *FS) Create(path string) (vfs.File, error) {
	var f vfs.File = discardFile{}
	err := g.mutate(func() error {
		made, err := g.Below.Create(path)
		if err == nil {
			f = made
		}
		return err
	})
	if err == nil && g.ordered(path, "MANIFEST-") {
		err = g.syncDir(IndexDir)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &file{File: f, fsys: g}, nil
}

// ordered reports whether path is an index file whose name starts with prefix. See Create.
func (g *FS) ordered(path, prefix string) bool {
	return g.kind == IndexTraffic && strings.HasPrefix(path, IndexDir+"/"+prefix)
}

// Remove removes a file. See Create for why it syncs before removing a marker.
func (g *FS) Remove(path string) error {
	if g.ordered(path, "marker.") {
		if err := g.syncDir(IndexDir); err != nil {
			return err
		}
	}
	var absent error // ErrNotExist, which in any other index mutation fails the device
	err := g.mutate(func() error {
		err := g.Below.Remove(path)
		if errors.Is(err, fs.ErrNotExist) {
			absent, err = err, nil
		}
		return err
	})
	return cmp.Or(err, absent)
}

// Open handles errors as a mutation does, because the index calls it to recycle an old log.
func (g *FS) Open(path string) (vfs.File, error) {
	f, err := g.open(path, g.Below.Open)
	if err != nil && g.reported(err) == nil {
		return &file{File: discardFile{}, fsys: g}, nil
	}
	return f, err
}

func (g *FS) OpenRead(path string) (vfs.File, error) { return g.open(path, g.Below.OpenRead) }

func (g *FS) open(path string, open func(string) (vfs.File, error)) (f vfs.File, err error) {
	err = g.query(func() (err error) {
		f, err = open(path)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &file{File: f, fsys: g}, nil
}

func (g *FS) Rename(from, to string) error {
	return g.mutate(func() error { return g.Below.Rename(from, to) })
}

func (g *FS) Link(from, to string) error {
	return g.mutate(func() error { return g.Below.Link(from, to) })
}

func (g *FS) MkdirAll(path string) error {
	return g.mutate(func() error { return g.Below.MkdirAll(path) })
}

func (g *FS) List(path string) (names []string, err error) {
	err = g.query(func() (err error) { names, err = g.Below.List(path); return err })
	return names, err
}

func (g *FS) Stat(path string) (info fs.FileInfo, err error) {
	err = g.query(func() (err error) { info, err = g.Below.Stat(path); return err })
	return info, err
}

func (g *FS) SyncDir(path string) error { return g.syncDir(path) }

func (g *FS) Lock(path string) (vfs.Lock, error) { return g.Below.Lock(path) }

func (g *FS) Usage() (u vfs.Usage, err error) {
	err = g.query(func() (err error) { u, err = g.Below.Usage(); return err })
	return u, err
}

const (
	// dataFileWait and indexFileWait bound the wait for a free descriptor. If a data file gets no
	// descriptor, only that request fails, but the index cannot recover from a failed call.
	dataFileWait  = time.Second
	indexFileWait = time.Minute
)

// outOfFiles reports whether the process or the system has no free file descriptor. That
// is no fault of the device.
func outOfFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// withFiles runs a call that may open a file. While there is no descriptor for it, it
// closes idle files and retries.
func (g *FS) withFiles(call func() error) error {
	left := dataFileWait
	if g.kind == IndexTraffic {
		left = indexFileWait
	}
	for pause := time.Duration(0); ; pause = min(2*pause+time.Millisecond, 100*time.Millisecond) {
		err := call()
		if err == nil || !outOfFiles(err) || left <= 0 || g.dev.Err() != nil {
			return err
		}
		g.dev.CloseIdle()
		time.Sleep(pause)
		left -= pause
	}
}
