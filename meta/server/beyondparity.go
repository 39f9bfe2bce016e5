package server

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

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
	out.Lost, out.LostHint = lossText(len(own)), s.lossHint(view, own, layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String())
	if out.State == "idle" {
		out.State = "lost"
	}
}

// cellLoss says what the cell has lost, whose it is, and what to do.
func (s *Server) cellLoss(view *state.View) string {
	lost := view.Lost(s.alive.present)
	var list []string
	for _, v := range lost.Volumes() {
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
	return text + "; " + s.lossHint(view, all, "NAME")
}

func lossText(segments int) string {
	return layout.CountText(segments, "segment has", "segments have") + " lost more shards than parity covers"
}

// lossHint names what would bring lost segments back, if anything, and the way out.
func (s *Server) lossHint(view *state.View, lost []*state.Segment, volume string) string {
	out := fmt.Sprintf("`strake volume export %s FILE --salvage` keeps what can be read, then `strake volume rm %[1]s --now` gives the volume up", volume)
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
	away := numbered("chunk server", servers)
	switch {
	case len(servers)+len(devices) == 0:
		return "the shards are damaged or gone, and no server that is away has them: " + out
	case len(servers) == 0:
		away = numbered("device", devices)
	case len(devices) > 0:
		away += " and " + numbered("device", devices)
	}
	return "bring back " + away + "; failing that, " + out
}

// numbered lists things of a kind by their ids.
func numbered(noun string, ids map[uint64]bool) string {
	var list []string
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		list = append(list, strconv.FormatUint(id, 10))
	}
	return listed(noun, list)
}
