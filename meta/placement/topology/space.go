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

// MeanFill returns the fraction of the devices' capacity that is taken.
func MeanFill(devices []Space) float64 {
	var taken, capacity float64
	for _, d := range devices {
		taken, capacity = taken+float64(d.Taken), capacity+float64(d.capacity())
	}
	return taken / max(1, capacity)
}

// Overfull reports whether another shard would bring a device to the warning threshold, although the others
// have much more room. The devices of a small rack reach that threshold first. They then no longer get
// shards merely to satisfy a cap.
func (s Space) Overfull(meanFill float64, shard layout.ShardOffset) bool {
	isFuller := float64(s.Taken) > (meanFill+overfullMargin/100.0)*float64(s.capacity())
	return isFuller && layout.Warn(s.capacity(), s.Taken+uint64(shard))
}

// Room returns the free bytes outside the device's reserve.
func (s Space) Room() uint64 {
	return s.capacity() - min(s.capacity(), s.Taken+layout.ForData.Kept(s.Total))
}

// Holds estimates whether some devices can store a number of bytes in segments of a geometry that all survive the
// loss of one domain of a level. They cannot if the small domains become Overfull, or if a large domain is left with
// more than m servers that are Unmatched. devices has an entry for each place, and Taken is ignored.
func (t *Tree) Holds(l Level, g layout.Geometry, devices []Space, bytes uint64) bool {
	usable, ofServer, ofDomain := make([]bool, len(devices)), make([]float64, len(t.Domains[Server])), make([]float64, len(t.Domains[l]))
	domainOf := make([]int, len(ofServer))
	var capacity float64
	for i, d := range devices {
		size := float64(d.capacity())
		usable[i], domainOf[t.Of[Server][i]] = size > 0, t.Of[l][i]
		ofServer[t.Of[Server][i]] += size
		ofDomain[t.Of[l][i]] += size
		capacity += size
	}
	if t.Room(Spacing{Apart: Server, Capped: l, Most: int(g.M)}, usable) < g.Shards() {
		return false
	}
	// A server gets at most one shard of each segment, which adds up to perServer, and a domain at most m.
	meanFill, perServer := float64(bytes)/capacity, float64(bytes)/float64(g.Shards())
	perDomain := float64(g.M) * perServer
	const dataFill, warnFill = 0.95, 0.85 // those of layout.ForData and layout.Warn
	mostFill := dataFill
	if t.Groups(l) { // Hosts get their shards however full they are.
		mostFill = min(dataFill, max(warnFill, meanFill+overfullMargin/100.0))
	}
	takes, unmatched := make([]float64, len(ofDomain)), make([]int, len(ofDomain))
	for server, size := range ofServer {
		domain := domainOf[server]
		takes[domain] += min(perServer, mostFill*size)
		free := size * (dataFill - min(meanFill, perDomain/max(1, ofDomain[domain])))
		if t.Groups(l) && free > (dataFill*capacity-float64(bytes))/float64(g.Shards()) {
			unmatched[domain]++
		}
	}
	var fits float64
	for _, n := range takes {
		fits += min(n, perDomain)
	}
	return fits+layout.BlockSize >= float64(bytes) && slices.Max(unmatched) <= int(g.M)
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
