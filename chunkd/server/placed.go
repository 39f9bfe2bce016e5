package server

import (
	"strake/chunkd/sched"
	"strake/internal/layout"
	"strake/proto/frame"
)

// Sched returns a device's scheduler for background work to share, or nil if the device is not on this server.
func (s *Server) Sched(device layout.DeviceID) sched.Scheduler {
	if d := s.devices.byID(device); d != nil {
		return d.Sched
	}
	return nil
}

// Made records that a shard was created on a device other than through Control.
func (s *Server) Made(ref frame.ShardRef, device layout.DeviceID) {
	if d := s.devices.byID(device); d != nil {
		s.devices.created(ref, d)
	}
}

// Gone records that a shard was deleted from a device other than through Control.
func (s *Server) Gone(ref frame.ShardRef, device layout.DeviceID) {
	if d := s.devices.byID(device); d != nil {
		s.devices.deleted(ref, d)
	}
}
