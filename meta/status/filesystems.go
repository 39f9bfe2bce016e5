package status

import (
	"slices"
	"strconv"

	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// usage breaks down a number of bytes by what they are used for.
type usage struct{ total, used, reserved, other uint64 }

func (u *usage) add(v usage) {
	u.total, u.used, u.reserved, u.other = u.total+v.total, u.used+v.used, u.reserved+v.reserved, u.other+v.other
}

func (u usage) free() uint64 { return u.total - min(u.total, u.used+u.reserved+u.other) }

// fileSystem is a file system and the devices on it.
type fileSystem struct {
	reported *pb.FileSystem // nil means that its one device did not report it
	devices  []string       // ids
	claimed  usage          // the sum of what the devices report
}

// usage counts the file system once. If each device is limited to a part of it, the result is the sum of
// the devices, unless that sum exceeds the size of the file system.
func (f *fileSystem) usage() usage {
	u, whole := f.claimed, f.reported.GetTotalBytes()
	if len(f.devices) > 1 && u.total > whole {
		u.total, u.other = whole, whole-min(whole, f.reported.GetFreeBytes()+u.used)
	}
	return u
}

// fileSystems groups the live devices of some tiers by file system, with their newest usage.
func (rp *Reporter) fileSystems(view *state.View, tiers ...layout.Tier) (list []*fileSystem) {
	byID := map[string]*fileSystem{}
	for d := range view.AllDevices() {
		if d.State == state.DeviceDead || !slices.Contains(tiers, d.Tier) {
			continue
		}
		stats, ok := rp.Alive.Stats(d.ID)
		if ok {
			d.Total, d.Used, d.Reserved = stats.Total, stats.Used, stats.Reserved
		}
		id := stats.FileSystem.GetId()
		f := byID[id]
		if f == nil || id == "" {
			f = &fileSystem{reported: stats.FileSystem}
			byID[id], list = f, append(list, f)
		}
		f.devices = append(f.devices, strconv.FormatUint(uint64(d.ID), 10))
		f.claimed.add(usage{d.Total, d.Used, d.Reserved, stats.Other})
	}
	return list
}

// space returns the usage of some tiers. shared reports that the total is less than the sum of the devices,
// because some share a file system.
func (rp *Reporter) space(view *state.View, tiers ...layout.Tier) (sum usage, shared bool) {
	for _, f := range rp.fileSystems(view, tiers...) {
		u := f.usage()
		sum.add(u)
		shared = shared || u.total < f.claimed.total
	}
	return sum, shared
}

// tiers describes each tier, unless all devices are hot.
func (rp *Reporter) tiers(view *state.View) (list []*pb.TierStatus) {
	if !view.Tiered() {
		return nil
	}
	for _, tier := range layout.Tiers {
		u, _ := rp.space(view, tier)
		list = append(list, &pb.TierStatus{Tier: uint32(tier), TotalBytes: u.total, UsedBytes: u.used, ReservedBytes: u.reserved, OtherBytes: u.other})
	}
	for d := range view.AllDevices() {
		if d.State != state.DeviceDead {
			list[d.Tier].Devices++
		}
	}
	view.EachVolume(func(v *state.Volume) {
		if !v.IsData() {
			list[v.Tier].Volumes++
		}
	})
	return list
}

// checkFileSystems reports file systems that are shared, or are not ext4 or XFS.
func (rp *Reporter) checkFileSystems(view *state.View, c *conditions) {
	var kinds []string
	byKind := map[string][]string{}
	for _, f := range rp.fileSystems(view, layout.Tiers[:]...) {
		if len(f.devices) > 1 {
			c.warning(kindSharedFileSystem, "%s share one file system of %s: its space counts once, and they fail together\n"+
				"for production, give each device a drive of its own", listed("device", f.devices), layout.SizeText(f.reported.GetTotalBytes()))
		}
		if kind := f.reported.GetType(); !slices.Contains([]string{"", "ext4", "xfs"}, kind) {
			if byKind[kind] == nil {
				kinds = append(kinds, kind)
			}
			byKind[kind] = append(byKind[kind], f.devices...)
		}
	}
	const remedy = "\nuse ext4 or XFS; to empty a server before you reformat its drives: strake server drain ID"
	for _, kind := range kinds {
		devices := listed("device", byKind[kind])
		switch why := vfs.UnfitType(kind); {
		case why != "":
			c.problem(kindUnsupportedFileSystem, "unsupported file system %s on %s: %s"+remedy, kind, devices, why)
		case kind == "tmpfs" || kind == "ramfs":
			c.warning(kindUntestedFileSystem, "%s on %s keeps data in memory: a reboot loses it\nfor production, use ext4 or XFS", kind, devices)
		default:
			c.warning(kindUntestedFileSystem, "unsupported file system %s on %s: strake is not tested on it\nfor production, use ext4 or XFS", wire.Bounded(kind), devices)
		}
	}
}
