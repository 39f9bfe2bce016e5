package sim

import (
	"context"
	"math"
	"syscall"
	"time"

	"strake/e2e/sim/disk"
	"strake/internal/task/fiber"
	"strake/internal/vfs"
	"strake/meta/state"
)

// These faults make a disk fail its calls or hang. The server's process keeps running, answers pings and
// sends heartbeats.

const (
	forever = time.Duration(math.MaxInt64)
	// hungAfter is how long a disk hangs before its server reports the device as down.
	hungAfter = 2 * time.Second
	// maxCalls bounds the disk's calls before the one that fails.
	maxCalls = 60
)

// hang is a period in which a disk does not respond.
type hang struct {
	since, until time.Duration
	caught       bool // a call was in progress when the hang began; it took effect but was not answered
}

// faultDiskError makes one of a disk's next calls fail, and all later ones. The device stays failed until its
// server restarts.
func (s *Sim) faultDiskError() {
	c := s.anyChunk()
	if !c.serving || c.cut != nil {
		return
	}
	s.Note("disk will fail", uint64(c.number))
	n := s.Rand.IntN(maxCalls)
	c.failing = true
	if s.stores.Mode == disk.ModeData {
		c.disk.Fault.FailFrom(c.disk.Fault.Ops()+1+int64(n), syscall.EIO)
	} else {
		c.cut = &powerCut{skip: n % 4, fails: true} // other calls may come from the store's background work, at any time
	}
	s.serviceLater(c)
}

// faultHang makes a disk hang, either for a while or until its server is restarted.
func (s *Sim) faultHang() {
	c := s.anyChunk()
	if !c.serving || c.hang.until > s.Now {
		return
	}
	c.hang = hang{since: s.Now, until: s.Now + s.Between(50*time.Millisecond, 10*time.Second), caught: s.Chance(500)}
	if s.Chance(300) {
		c.hang.until = forever
		s.serviceLater(c)
	}
	s.Note("disk hangs", uint64(c.number), uint64(c.hang.until))
}

// serviceLater schedules the restart of a server whose disk is faulty, sometimes so late that its shards have
// been rebuilt elsewhere.
func (s *Sim) serviceLater(c *chunkServer) {
	incarnation := c.Incarnation
	s.After(s.Between(100*time.Millisecond, 2*rebuildAfter), func() {
		if c.Incarnation == incarnation {
			c.crash()
			s.restartLater(c)
		}
	})
}

// fail makes the disk fail the current call and all later ones.
func (c *chunkServer) fail() error {
	c.disk.Fault.FailFrom(c.disk.Fault.Ops(), syscall.EIO)
	return syscall.EIO
}

// noteDeviceFailure checks after a call whether the device has failed, and records it.
func (c *chunkServer) noteDeviceFailure() {
	if c.failing && !c.failed && c.store.Err() != nil {
		c.failed = true
		c.s.Note("device failed", uint64(c.number))
		c.s.Rare("a device failed and answered no more")
	}
}

// probe writes to a disk that may have failed, as a real server does periodically, so that the failure of a
// disk that is only read is detected too.
func (c *chunkServer) probe() {
	if !c.failing || c.failed || c.s.stores.Mode != disk.ModeData || c.hang.until > c.Loop.Now {
		return
	}
	if t, err := c.store.NewTrial(disk.PageSize, func() bool { return false }); err == nil {
		_ = t.Write(vfs.AlignedBytes(disk.PageSize), 0, true)
		_ = t.Close()
	}
	c.noteDeviceFailure()
}

// state returns the device state that the server reports.
func (c *chunkServer) state() state.DeviceState {
	switch {
	case c.failed:
		return state.DeviceDown
	case c.hang.until > c.Loop.Now && c.Loop.Now-c.hang.since > hungAfter:
		c.s.Rare("a disk hung until its device was down")
		return state.DeviceDown
	}
	return state.DeviceUp
}

// afterHang runs f once the disk answers, unless the server dies before.
func (c *chunkServer) afterHang(f func()) {
	wait := c.hang.until - c.Loop.Now
	switch {
	case wait <= 0:
		f()
	case c.hang.until < forever:
		c.After(wait, f)
	}
}

// waitHang blocks a fiber until the disk answers.
func (c *chunkServer) waitHang(rt *fiber.Runtime) {
	if c.hang.until > c.Loop.Now {
		_ = rt.Await(context.Background(), c.afterHang) // the context never ends
	}
}

// canMaintain reports whether the server can do maintenance on its shards now.
func (c *chunkServer) canMaintain() bool {
	return c.serving && c.store.Err() == nil && c.hang.until <= c.Loop.Now
}
