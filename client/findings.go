package client

import (
	"context"
	"maps"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// outcomePage bounds the segments of one question about findings.
const outcomePage = 256

// ScrubFinding is a missing or corrupt shard.
type ScrubFinding struct {
	Segment uint64 `json:"segment"`
	Shard   uint32 `json:"shard"`
	Device  uint64 `json:"device"` // the shard's device; a deep scrub also reads other devices
	Offset  uint64 `json:"offset"`
	Message string `json:"message"`
	Outcome string `json:"outcome,omitempty"` // repaired, or freed with its segment; empty if unresolved

	kind  errs.Kind
	taken bool // by the metadata service
}

func findingIn(f *pb.ScrubFinding) ScrubFinding {
	return ScrubFinding{Segment: f.GetShard().GetSegment(), Shard: f.GetShard().GetShard(), Device: f.GetShard().GetDevice(),
		Offset: f.Offset, Message: f.Message, kind: errs.Kind(f.Kind), taken: f.Taken}
}

// dropEchoes leaves out what a deep scrub found on another device, if that found it too.
func dropEchoes(list []ScrubInfo) {
	own := map[uint64][]ScrubFinding{}
	for i := range list {
		own[list[i].Device] = slices.Clone(list[i].Findings)
	}
	for i := range list {
		d := &list[i]
		before := len(d.Findings)
		d.Findings = slices.DeleteFunc(d.Findings, func(f ScrubFinding) bool {
			return f.Device != d.Device && f.kind == errs.Corrupt &&
				slices.ContainsFunc(own[f.Device], func(o ScrubFinding) bool { return o.Segment == f.Segment && o.Shard == f.Shard })
		})
		d.Found -= uint64(before - len(d.Findings))
	}
}

// addOutcomes asks the metadata service what became of findings; without an answer they stand.
func (c *Cell) addOutcomes(ctx context.Context, list []ScrubInfo) {
	ctx, cancel := context.WithTimeout(ctx, scrubTimeout)
	defer cancel()
	var findings []*ScrubFinding
	segments := map[uint64]*pb.Segment{}
	for i := range list {
		for j := range list[i].Findings {
			f := &list[i].Findings[j]
			findings, segments[f.Segment] = append(findings, f), nil
		}
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(segments)), outcomePage) {
		err := c.session.Meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
			r, err := m.GetSegments(ctx, &pb.GetSegmentsRequest{Ids: ids})
			for _, seg := range r.GetSegments() {
				segments[seg.Id] = seg
			}
			return err
		})
		if err != nil {
			return
		}
	}
	for _, f := range findings {
		f.Outcome = f.outcome(segments[f.Segment])
	}
}

// outcome tells what became of a finding by its segment, nil for one that is gone. A shard
// whose report was taken is not sound before its repair; wrong parity has none.
func (f *ScrubFinding) outcome(seg *pb.Segment) string {
	switch {
	case seg == nil:
		return "freed"
	case f.taken && f.kind != errs.Internal && layout.Mask(seg.Sound).Has(layout.ShardIndex(f.Shard)):
		return "repaired"
	}
	return ""
}
