package status

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// addLoss notes in a volume's description whether its current content needs lost segments. Segments that only its
// snapshots need do not count.
func (rp *Reporter) addLoss(view *state.View, lost state.LostSegments, v *state.Volume, out *pb.Volume) {
	own := lost.InHead(v)
	if len(own) == 0 {
		return
	}
	out.Lost, out.LostHint = rp.lossText(view, own), rp.lossHint(view, own, stepsFor(view, v.FullName(), *v))
	if holder, _ := view.Session(v.Holder); out.State == "idle" || out.State == "open" && holder.Janitor {
		out.State = "lost"
	}
}

// MarkLost marks those of a volume's snapshots that need lost segments.
func (rp *Reporter) MarkLost(view *state.View, volume layout.VolumeID, list ...*pb.Snapshot) {
	lost := view.Lost(rp.Alive.Present)
	if v, ok := view.Volume(volume); ok && len(lost.Of(&v)) > 0 {
		names := lost.Snapshots(&v)
		for _, s := range list {
			s.Lost = slices.Contains(names, s.Name)
		}
	}
}

// cellLoss describes the cell's lost segments, the volumes that they affect, and what to do.
func (rp *Reporter) cellLoss(view *state.View) string {
	lost := view.Lost(rp.Alive.Present)
	volumes, list := affected(view, lost)
	all := lost.All()
	text, out := rp.lossText(view, all), stepsFor(view, "NAME", volumes...)
	if len(list) > 0 { // else only the reader of a removed snapshot needs them
		text += ", in " + names(view, list)
	}
	if len(volumes) == 0 && len(list) > 0 {
		out = snapshotSteps
		if !slices.ContainsFunc(lost.Volumes(), func(v state.Volume) bool { return !v.IsIndex() }) {
			out = fileSnapshotSteps
		}
	}
	return text + "\n" + rp.lossHint(view, all, out)
}

// affected returns the volumes whose current content needs any of the segments. The list has their names, and those of
// other volumes' snapshots that need the segments. A data volume is listed under its file system's name.
func affected(view *state.View, segments state.LostSegments) (volumes []state.Volume, list []string) {
	for _, v := range segments.Volumes() {
		known := v
		if index, ok := view.Volume(v.FileSystem.Of); ok {
			known = index
		}
		name, suffix := layout.VolumeName{Tenant: known.Tenant, Volume: known.Name}, ""
		if known.Removed {
			suffix = fmt.Sprintf(" (removed, --id %d)", known.ID)
		}
		if len(segments.InHead(&v)) > 0 || known.Removed {
			volumes, list = append(volumes, v), append(list, name.String()+suffix)
			continue
		}
		for _, name.Snapshot = range segments.Snapshots(&v) {
			list = append(list, name.String())
		}
	}
	return volumes, list
}

// snapshotSteps replaces the result of stepsFor when only snapshots are affected.
const snapshotSteps = "\n  1. save what can be read: strake volume export NAME@SNAPSHOT FILE --salvage" +
	"\n  2. remove the snapshot (the volume itself is intact): strake snapshot rm NAME@SNAPSHOT"

// lossText describes unreadable segments. It does not call a segment lost if an offline server
// or device could bring it back.
func (rp *Reporter) lossText(view *state.View, segments []*state.Segment) string {
	offline := 0
	for _, seg := range segments {
		offline += count(slices.ContainsFunc(seg.Placements, func(p state.Placement) bool {
			server, device := rp.isOffline(view, p.Device)
			return server || device
		}))
	}
	var parts []string
	if lost := len(segments) - offline; lost > 0 {
		parts = append(parts, layout.CountText(lost, "segment has", "segments have")+" lost more shards than parity covers")
	}
	if offline > 0 {
		parts = append(parts, layout.CountText(offline, "segment is", "segments are")+" unreadable while too many shards are offline")
	}
	return strings.Join(parts, ", and ")
}

// unreadableText describes unreadable segments to a tenant, without revealing anything about servers.
func unreadableText(segments int) string {
	return layout.CountText(segments, "segment is", "segments are") + " unreadable, because more shards are missing than parity covers"
}

// stepsFor returns the steps that deal with the volumes' lost segments. The commands use name for the volumes that are
// not part of a file system.
func stepsFor(view *state.View, name string, volumes ...state.Volume) string {
	var plain, files []state.Volume
	for _, v := range volumes {
		if v.IsIndex() || v.IsData() {
			files = append(files, v)
		} else {
			plain = append(plain, v)
		}
	}
	switch {
	case len(files) == 0:
		return abandonSteps(name, plain...)
	case len(plain) == 0:
		return fileSystemSteps(view, files)
	}
	return "\nfor a volume:" + abandonSteps(name, plain...) + "\nfor a file system:" + fileSystemSteps(view, files)
}

// numberedSteps puts each step on a line of its own.
func numberedSteps(steps []string) (out string) {
	for i, step := range steps {
		out += fmt.Sprintf("\n  %d. %s", i+1, step)
	}
	return out
}

// abandonSteps returns the steps to abandon volumes, one on each line. A volume whose log has not been closed is
// recovered first if possible, because a salvage omits the data that it cannot list.
func abandonSteps(name string, volumes ...state.Volume) string {
	steps := []string{
		"save what can be read: strake volume export " + name + " FILE --salvage",
		"remove the volume: strake volume rm " + name + " --now",
	}
	if slices.ContainsFunc(volumes, func(v state.Volume) bool { return v.Unsealed > 0 || v.Undecided != "" }) {
		steps = slices.Insert(steps, 0, "once its writer is gone, see how to end its log: strake volume recover "+name+" --accept-loss-after 0")
	}
	return numberedSteps(steps)
}

// lossHint describes what could bring lost segments back, followed by the steps to abandon them.
func (rp *Reporter) lossHint(view *state.View, lost []*state.Segment, out string) string {
	var remedies []string
	if away := rp.offlineHolders(view, lost); away != "" {
		remedies = append(remedies, "bring back "+away)
	}
	if len(view.Cell().Restored) > 0 {
		remedies = append(remedies, "the cell was restored, and the shards may have moved since its backup:",
			"  start every chunk server, also those that the backup does not know,",
			"  and wait until they have scanned and reported their shards")
	}
	if len(remedies) == 0 {
		return "the shards are damaged or missing, and no offline server has them:" + out
	}
	return strings.Join(remedies, "\n") + "\n" + lastResortIntro + out
}

// offlineHolders names the offline servers and devices that hold shards of the segments.
func (rp *Reporter) offlineHolders(view *state.View, lost []*state.Segment) string {
	servers, devices := map[uint64]bool{}, map[uint64]bool{}
	for _, seg := range lost {
		for _, p := range seg.Placements {
			switch server, device := rp.isOffline(view, p.Device); {
			case server:
				d, _ := view.Device(p.Device)
				servers[uint64(d.Server)] = true
			case device:
				devices[uint64(p.Device)] = true
			}
		}
	}
	var away []string
	if len(servers) > 0 {
		away = append(away, numbered("chunk server", servers))
	}
	if len(devices) > 0 {
		away = append(away, numbered("device", devices))
	}
	return strings.Join(away, " and ")
}

// isOffline reports whether a device's server is offline, and whether the device is. A replaced
// device never returns, so it counts as neither.
func (rp *Reporter) isOffline(view *state.View, id layout.DeviceID) (server, device bool) {
	d, _ := view.Device(id)
	if d.Wish == state.WishRemoved {
		return false, false
	}
	return !rp.Alive.Present(d.Server), d.State == state.DeviceDown || d.State == state.DeviceDead
}

// numbered lists things of a kind by their ids. It returns "" for none.
func numbered(noun string, ids map[uint64]bool) string {
	if len(ids) == 0 {
		return ""
	}
	var list []string
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		list = append(list, strconv.FormatUint(id, 10))
	}
	return listed(noun, list)
}

// names formats a list of volumes and file systems, or of their snapshots.
func names(view *state.View, list []string) string {
	isFileSystem := map[string]bool{}
	for _, v := range view.FileSystems() {
		if v.Removed {
			isFileSystem[fmt.Sprintf("%s (removed, --id %d)", v.FullName(), v.ID)] = true
		} else {
			isFileSystem[v.FullName()] = true
		}
	}
	var volumes, fileSystems []string
	seen := map[string]bool{} // a file system has several volumes
	for _, name := range list {
		switch volume, _, _ := strings.Cut(name, "@"); {
		case seen[name]:
		case isFileSystem[volume]:
			fileSystems = append(fileSystems, name)
		default:
			volumes = append(volumes, name)
		}
		seen[name] = true
	}
	switch {
	case len(fileSystems) == 0:
		return listed("volume", volumes)
	case len(volumes) == 0:
		return listed("file system", fileSystems)
	}
	return listed("volume", volumes) + ", and " + listed("file system", fileSystems)
}

// listed formats a list of things of one kind, and shortens a long one.
func listed(noun string, list []string) string {
	const most = 5
	if len(list) == 1 {
		return noun + " " + list[0]
	}
	if more := len(list) - most; more > 0 {
		return fmt.Sprintf("%ss %s and %d more", noun, strings.Join(list[:most], ", "), more)
	}
	return noun + "s " + strings.Join(list, ", ")
}
