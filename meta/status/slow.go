package status

import (
	"strake/internal/layout"
	"strake/meta/state"
)

// checkSlowDevice reports a limping device, and says what to do about it.
func (rp *Reporter) checkSlowDevice(d *state.Device, c *conditions) {
	effect := "writers avoid it while the cell has room"
	if rp.Allocator.WasUnavoidable(d.ID) {
		effect = "writers could not avoid it, for lack of space or of faster devices"
	}
	_, why := rp.Slow.Slow(d)
	c.problem(kindDeviceSlow, "device %d of server %d is slow (limping), and %s (%s)\n"+
		"check the drive %s and its machine's kernel log; if it stays slow, run `strake device drain %[1]d`\n"+
		"if no other device can take its shards, add one first, or swap the drive after `strake device replace %[1]d --at-risk`, "+
		"which leaves its segments one shard short until the rebuild", d.ID, d.Server, effect, why, d.Path)
}

// slowDevices warns of the limping devices that hold shards of the volume.
func (e *explanation) slowDevices(shards map[layout.DeviceID]int) {
	for d := range e.view.AllDevices() {
		if n := shards[d.ID]; n > 0 {
			e.addWarning("`strake status` says what to do", "device %d of chunk server %d is slow, and holds %s; readers use other servers where they can",
				d.ID, d.Server, layout.CountText(n, "of its shards", "of its shards"))
		}
	}
}

// narrowSegments explains why some volumes take more space than their geometry suggests.
func (e *explanation) narrowSegments(volumes []*state.Volume) {
	var narrow uint64
	for _, v := range volumes {
		narrow += v.NarrowSegments
	}
	if narrow > 0 {
		e.addHealthy("%s narrower than %v, which takes more space; garbage collection widens such segments once enough servers are up and fast",
			layout.CountText(narrow, "of its segments is", "of its segments are"), e.v.Geometry)
	}
}
