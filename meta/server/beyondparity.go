package server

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

// tellLoss adds to a volume's description that it needs segments that are lost.
func (s *Server) tellLoss(view *state.View, lost state.LostSegments, v *state.Volume, out *pb.Volume) {
	own := lost.Of(v)
	if len(own) == 0 {
		return
	}
	out.Lost, out.LostHint = lossText(len(own)), s.lossHint(view, own, wayOut(layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String(), *v))
	if out.State == "idle" {
		out.State = "lost"
	}
}

// cellLoss says what the cell has lost, whose it is, and what to do.
func (s *Server) cellLoss(view *state.View) string {
	lost := view.Lost(s.alive.present)
	volumes := lost.Volumes()
	var list []string
	for _, v := range volumes {
		name := layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String()
		if v.Removed {
			name += fmt.Sprintf(" (removed, --id %d)", v.ID)
		}
		list = append(list, name)
	}
	all := lost.All()
	text := lossText(len(all))
	if len(list) > 0 { // else only the reader of a removed snapshot needs them
		text += ", in " + names(list)
	}
	return text + "\n" + s.lossHint(view, all, wayOut("NAME", volumes...))
}

func lossText(segments int) string {
	return layout.CountText(segments, "segment has", "segments have") + " lost more shards than parity covers"
}

// wayOut gives the steps by which volumes are given up, each on a line of its own. One whose
// log has no end yet is recovered first, where that can be done: a salvage leaves out what
// it can't list.
func wayOut(name string, volumes ...state.Volume) (out string) {
	steps := []string{
		"keep what can be read: strake volume export " + name + " FILE --salvage",
		"give the volume up: strake volume rm " + name + " --now",
	}
	if slices.ContainsFunc(volumes, func(v state.Volume) bool { return v.Unsealed > 0 || v.Undecided != "" }) {
		steps = slices.Insert(steps, 0, "with its writer gone, see how to end its log: strake volume recover "+name+" --accept-loss-after 0")
	}
	for i, step := range steps {
		out += fmt.Sprintf("\n  %d. %s", i+1, step)
	}
	return out
}

// lossHint names what would bring lost segments back, if anything, before the way out.
func (s *Server) lossHint(view *state.View, lost []*state.Segment, out string) string {
	var hopes []string
	if away := s.awayWith(view, lost); away != "" {
		hopes = append(hopes, "bring back "+away)
	}
	if len(view.Cell().Restored) > 0 {
		hopes = append(hopes, "the cell was restored, and the shards may have moved since its backup:",
			"  start every chunk server, also those that the backup does not know,",
			"  and wait until they have read and offered what they hold")
	}
	if len(hopes) == 0 {
		return "the shards are damaged or gone, and no server that is away has them:" + out
	}
	return strings.Join(hopes, "\n") + "\nfailing that:" + out
}

// awayWith names the servers and devices that are away with shards of some segments, if any.
func (s *Server) awayWith(view *state.View, lost []*state.Segment) string {
	servers, devices := map[uint64]bool{}, map[uint64]bool{}
	for _, seg := range lost {
		for _, p := range seg.Placements {
			switch d, _ := view.Device(p.Device); {
			case d.Wish == state.WishRemoved: // it is never taken back
			case !s.alive.present(d.Server):
				servers[uint64(d.Server)] = true
			case d.State == state.DeviceDown || d.State == state.DeviceDead:
				devices[uint64(d.ID)] = true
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

// numbered lists things of a kind by their ids.
func numbered(noun string, ids map[uint64]bool) string {
	var list []string
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		list = append(list, strconv.FormatUint(id, 10))
	}
	return listed(noun, list)
}
