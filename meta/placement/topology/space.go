package topology

import (
	"slices"

	"strake/internal/layout"
)

// overfullMargin is the margin, in percentage points, by which a device must be fuller than the mean to be
// Overfull.
const overfullMargin = 10

// Space is the size and usage of a device, in bytes. The zero value is a device that must not get a shard.
type Space struct {
	Total uint64
	Taken uint64 // stored or promised
	Other uint64 // used by files other than strake's
}

func (s Space) capacity() uint64 { return s.Total - min(s.Total, s.Other) }

// Overfull marks the devices that another shard would bring to the warning threshold, although the others
// have much more room. The devices of a small rack reach that threshold first. They then no longer get
// shards merely to satisfy a cap.
func Overfull(devices []Space, shard layout.ShardOffset) []bool {
	var taken, capacity float64
	for _, d := range devices {
		taken, capacity = taken+float64(d.Taken), capacity+float64(d.capacity())
	}
	marks := make([]bool, len(devices))
	for i, d := range devices {
		isFuller := float64(d.Taken) > (taken/capacity+overfullMargin/100.0)*float64(d.capacity())
		marks[i] = isFuller && layout.Warn(d.capacity(), d.Taken+uint64(shard))
	}
	return marks
}

// RoomForMoves returns each device's free bytes outside its reserve, or 0 if it should not get a moved shard.
func RoomForMoves(devices []Space, shard layout.ShardOffset) []uint64 {
	room := make([]uint64, len(devices))
	for i, overfull := range Overfull(devices, shard) {
		d := devices[i]
		if used := d.Taken + layout.ForData.Kept(d.Total); !overfull && d.capacity() >= used+uint64(shard) {
			room[i] = d.capacity() - used
		}
	}
	return room
}

// Unmatched returns the servers, the largest first, that would still have free space when the
// others are full, even if they got a shard of every segment of the given width.
func Unmatched(free []uint64, width int) (servers []int) {
	var rest uint64
	for _, bytes := range free {
		rest += bytes
	}
	free = slices.Clone(free)
	for ; width > 1; width-- {
		largest := slices.Max(free)
		if largest <= rest/uint64(width) {
			break
		}
		server := slices.Index(free, largest)
		servers = append(servers, server)
		rest -= largest
		free[server] = 0
	}
	return servers
}
