package server

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
)

// maxVacate bounds the segments that one renewal names; the next names more.
const maxVacate = 4096

// ToVacate gives a session's open segments that have a shard on a device which drains
// or was replaced, or one that is corrupt. No task moves or repairs them, so their writers
// must seal them. Each renewal works them out anew: an event would be lost with its leader,
// and would miss a segment whose grant is under way.
func ToVacate(view *state.View, session layout.SessionID, reports *Reports) (list []layout.SegmentID) {
	unwanted := func(p state.Placement) bool {
		d, _ := view.Device(p.Device)
		return d.Wish != state.WishNone
	}
	for _, volume := range view.Held(session) {
		for after, more := layout.SegmentID(0), true; more && len(list) < maxVacate; {
			var page []state.Segment
			page, more = view.Unsealed(volume, after, maxVacate-len(list))
			for i := range page {
				seg := &page[i]
				after = seg.ID
				if seg.State == state.Open && (slices.ContainsFunc(seg.Placements, unwanted) || len(reports.Corrupt(seg)) > 0) {
					list = append(list, seg.ID)
				}
			}
		}
	}
	return list
}
