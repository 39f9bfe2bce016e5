package state

import "strake/internal/layout"

// DeviceByUUID finds a device by the UUID in its superblock.
func (v *View) DeviceByUUID(uuid layout.UUID) (Device, bool) {
	id, ok := v.t.deviceByUUID.Get(string(uuid[:]))
	if !ok {
		return Device{}, false
	}
	return v.Device(id)
}

// LastDevice is the highest device id that was given out.
func (v *View) LastDevice() layout.DeviceID { return v.t.last.Device }

// Restoration identifies the latest restore or recovery of the cell. Each one has a
// higher number than those before it; 0 means that there was none.
func (v *View) Restoration() uint64 {
	if gaps := v.t.cell.Restored; len(gaps) > 0 {
		return uint64(gaps[len(gaps)-1].Last)
	}
	return 0
}
