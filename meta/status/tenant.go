package status

import (
	"cmp"
	"context"
	"slices"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Tenant returns the status as a tenant sees it: the servers, and the counts and conditions of
// its own volumes. Of the other problems it learns only that there are some.
func (rp *Reporter) Tenant(ctx context.Context, view *state.View, tenant string) *pb.StatusReply {
	cell, all := rp.status(view, rp.Store.CheckedMembers(ctx))
	usage, c := view.Usage(tenant), &conditions{}
	r := &pb.StatusReply{Tenant: tenant, Cell: cell.Cell, Members: cell.Members, ServersUp: cell.ServersUp, ServersDown: cell.ServersDown,
		ShardLength: cell.ShardLength, TotalBytes: cell.TotalBytes, OtherBytes: cell.OtherBytes,
		Volumes: usage.Volumes, UsedBytes: usage.StoredBytes, ReservedBytes: usage.ReservedBytes, GuaranteedBytes: guaranteed(view, tenant)}
	rp.addRoom(view, r)
	var own []*state.Volume
	view.EachVolume(func(v *state.Volume) {
		if v.Tenant == tenant {
			own, r.Segments = append(own, v), r.Segments+v.Segments
		}
	})
	d := rp.damage(view)
	r.SegmentsLost = c.segmentsOf(view, own, d.lost, kindLost, unreadableText)
	r.SegmentsAtRisk = c.segmentsOf(view, own, d.atRisk, kindAtRisk, atRiskText)
	r.SegmentsDegraded = r.SegmentsLost + r.SegmentsAtRisk + c.segmentsOf(view, own, d.degraded, kindDegraded, degradedText)
	r.Segments = max(r.Segments, r.SegmentsDegraded) // SegmentsDegraded includes inherited segments
	c.segmentsOf(view, own, view.BadParity(), kindBadParity, badParityText)

	foreign := func(one condition) bool { return one.tenant != tenant }
	more := slices.ContainsFunc(all.problems, foreign)
	c.problems = append(c.problems, slices.DeleteFunc(all.problems, foreign)...)
	if more {
		c.problem("", "the cell needs an administrator's attention\nsee the health of your volumes: strake volume ls")
	}
	for i, p := range c.problems {
		c.problems[i].text = cmp.Or(p.tenantText, p.text)
	}
	r.Problems, r.Warnings = summarize(c.problems), summarize(slices.DeleteFunc(all.warnings, foreign))
	return r
}

// segmentsOf reports those of a set of segments that some volumes need, and returns their number.
func (c *conditions) segmentsOf(view *state.View, volumes []*state.Volume, set state.LostSegments, kind string, text func(segments int) string) uint64 {
	var list []string
	needed := map[layout.SegmentID]bool{}
	for _, v := range volumes {
		segments := set.Of(v)
		if len(segments) > 0 {
			list = append(list, wire.UserName(view, v))
		}
		for _, s := range segments {
			needed[s.ID] = true
		}
	}
	if len(list) > 0 {
		c.problem(kind, "%s, in %s\nsee what to do: strake explain volume %s", text(len(needed)), names(view, list), list[0])
	}
	return uint64(len(needed))
}
