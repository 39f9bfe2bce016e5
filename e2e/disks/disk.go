package disks

import (
	"io"
	"math"
	"math/rand/v2"
	"sync"
	"syscall"

	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
)

// Disk is one disk and its injected faults.
type Disk struct {
	mu       sync.Mutex
	mem      *memfs.FS      // guarded by mu
	fault    *faultfs.Fault // guarded by mu; wraps mem
	serving  *session       // guarded by mu; the session of the process that opened the disk last
	released chan struct{}  // guarded by mu; calls hang until it is closed; nil if they do not hang
}

func newDisk(mem *memfs.FS) *Disk {
	return &Disk{mem: mem, fault: faultfs.NewFault(mem)}
}

// Cut cuts the power of a disk whose process has exited. Each unsynced write survives with a probability of
// keepPercent (0 to 100), either whole or as some of its sectors; see memfs.FS.Crash. Cut also clears the
// disk's faults.
func (d *Disk) Cut(r *rand.Rand, keepPercent int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.release()
	d.mem = d.mem.Crash(r, keepPercent)
	d.fault = faultfs.NewFault(d.mem)
	d.serving = nil
}

// Mem returns the disk's content, bypassing its faults. Tests use it to corrupt or inspect the disk.
func (d *Disk) Mem() *memfs.FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mem
}

// ReadOnly makes every call that would change the disk fail with EROFS.
func (d *Disk) ReadOnly() {
	d.hook(nil, func(op faultfs.Op) error {
		if op.Kind.Mutates() {
			return syscall.EROFS
		}
		return nil
	})
}

// Hang makes every call wait until Heal or Cut.
func (d *Disk) Hang() {
	until := make(chan struct{})
	d.hook(until, func(faultfs.Op) error {
		<-until
		return nil
	})
}

// Fill occupies all but leave bytes, as another user of the disk would, until Heal or Cut.
func (d *Disk) Fill(leave int64) { d.Mem().Occupy(leave) }

// Heal ends ReadOnly, Hang and Fill.
func (d *Disk) Heal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.release()
	d.fault.Heal()
	d.mem.Occupy(math.MaxInt64)
}

// hook makes the disk call f before each operation. released is closed when the hook is removed.
func (d *Disk) hook(released chan struct{}, f func(faultfs.Op) error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.release()
	d.released = released
	d.fault.Hook(f)
}

// release unblocks the calls that hang. The caller holds mu.
func (d *Disk) release() {
	if d.released != nil {
		close(d.released)
		d.released = nil
	}
}

// session returns the session of a process. A new session ends the previous one, whose process has exited.
func (d *Disk) session(id uint64) *session {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.serving != nil && d.serving.id == id {
		return d.serving
	}
	if d.serving != nil {
		d.serving.end()
	}
	d.serving = &session{id: id, fs: d.fault, open: map[uint64]io.Closer{}}
	return d.serving
}
