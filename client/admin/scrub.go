package admin

import (
	"context"
	"maps"
	"slices"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	scrubTimeout = 5 * time.Second
	// outcomePage limits the segments of one lookup.
	outcomePage = 256
)

// ScrubFinding is a missing or corrupt shard.
type ScrubFinding struct {
	Segment uint64 `json:"segment"`
	Shard   uint32 `json:"shard"`
	Device  uint64 `json:"device"` // the shard's device; a deep scrub also reads other devices
	Offset  uint64 `json:"offset"`
	Message string `json:"message"`
	Outcome string `json:"outcome,omitempty"` // repaired, or freed with its segment; empty if unresolved

	kind  errs.Kind
	taken bool // the metadata service accepted its report
}

func findingFromPB(f *pb.ScrubFinding) ScrubFinding {
	return ScrubFinding{Segment: f.GetShard().GetSegment(), Shard: f.GetShard().GetShard(), Device: f.GetShard().GetDevice(),
		Offset: f.Offset, Message: f.Message, kind: errs.Kind(f.Kind), taken: f.Taken}
}

// dropDuplicates drops what a deep scrub found on another device if that device reports it
// too.
func dropDuplicates(list []ScrubInfo) {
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

// addOutcomes asks the metadata service which findings are resolved. If it does not
// answer, they all remain unresolved.
func (c *Client) addOutcomes(ctx context.Context, list []ScrubInfo) {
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
		r, err := session.Do(ctx, c.session.Meta, pb.MetaClient.GetSegments, &pb.GetSegmentsRequest{Ids: ids})
		if err != nil {
			return
		}
		for _, seg := range r.Segments {
			segments[seg.Id] = seg
		}
	}
	for _, f := range findings {
		f.Outcome = f.outcome(segments[f.Segment])
	}
}

// outcome derives the state of a finding from its segment, which is nil if it was freed. A
// reported shard is not healthy until it is repaired, and wrong parity is never repaired.
func (f *ScrubFinding) outcome(seg *pb.Segment) string {
	switch {
	case seg == nil:
		return "freed"
	case f.taken && f.kind != errs.Internal && layout.Mask(seg.Sound).Has(layout.ShardIndex(f.Shard)):
		return "repaired"
	}
	return ""
}

// ScrubInfo is the scrub status of one device.
type ScrubInfo struct {
	Server         uint64         `json:"server"`
	Device         uint64         `json:"device"`
	Running        bool           `json:"running"`
	Deep           bool           `json:"deep"`
	Shards         uint64         `json:"shards"` // checked in this cycle; if idle, in the last one
	Bytes          uint64         `json:"bytes"`
	TotalShards    uint64         `json:"total_shards"`
	TotalBytes     uint64         `json:"total_bytes"`
	Cycles         uint64         `json:"cycles"`  // completed since the server's start
	Found          uint64         `json:"found"`   // missing or corrupt shards found; survives restarts
	Skipped        uint64         `json:"skipped"` // since the server's start: shards not verified, or whose parity was not compared
	Failed         bool           `json:"failed"`  // the device has failed, and is not scrubbed
	ParityCompared uint64         `json:"parity_compared_bytes"`
	ETASeconds     uint64         `json:"eta_s"`
	LateSeconds    uint64         `json:"late_s"`               // projected overrun of the cycle at its current rate
	FinishedAt     time.Time      `json:"finished_at,omitzero"` // end of the last cycle; zero means none has finished yet
	NextAt         time.Time      `json:"next_at,omitzero"`     // when the next is due; zero means one is running, or none is scheduled
	Queued         bool           `json:"queued"`               // a requested cycle starts after the running one
	Findings       []ScrubFinding `json:"findings"`             // the latest
	Error          string         `json:"error,omitempty"`      // the server did not answer; Server is the only other field set
}

// Scrub returns the scrub status of all devices. If start is set it starts a cycle on
// each, which also checks parity if deep is set. An unreachable server is listed with an
// error. The call fails only if no server responds, or the caller may not scrub.
func (c *Client) Scrub(ctx context.Context, start, deep bool) ([]ScrubInfo, error) {
	return c.scrub(ctx, &pb.ScrubRequest{Start: start, Deep: deep})
}

// StopScrub is like Scrub, but stops the running cycles. The next cycle begins when it is due, and continues where this
// one stopped.
func (c *Client) StopScrub(ctx context.Context) ([]ScrubInfo, error) {
	return c.scrub(ctx, &pb.ScrubRequest{Stop: true})
}

func (c *Client) scrub(ctx context.Context, request *pb.ScrubRequest) ([]ScrubInfo, error) {
	servers, err := c.Servers(ctx)
	if err != nil {
		return nil, err
	}
	var refused refusals
	answers := eachServer(servers, func(s ServerInfo) []ScrubInfo { return c.scrubOne(ctx, s, request, &refused) })
	var list []ScrubInfo
	answered := len(servers) == 0
	for _, a := range answers {
		answered = answered || a == nil || a[0].Error == ""
		list = append(list, a...)
	}
	if !answered {
		return nil, refused.orUnavailable("scrub", "no chunk server answers: %s", list[0].Error)
	}
	dropDuplicates(list)
	c.addOutcomes(ctx, list)
	return list, nil
}

func (c *Client) scrubOne(ctx context.Context, s ServerInfo, request *pb.ScrubRequest, refused *refusals) (list []ScrubInfo) {
	r, err := callServer(ctx, c, s, scrubTimeout, pb.ChunkClient.Scrub, request)
	if err != nil {
		return []ScrubInfo{{Server: s.ID, Findings: []ScrubFinding{}, Error: refused.note(err)}}
	}
	for _, d := range r.Devices {
		info := ScrubInfo{Server: s.ID, Device: d.Device, Running: d.Running, Deep: d.Deep, Shards: d.Shards, Bytes: d.Bytes,
			TotalShards: d.TotalShards, TotalBytes: d.TotalBytes, Cycles: d.Cycles, Found: d.Found, Skipped: d.Skipped, Failed: d.Failed,
			ParityCompared: d.ParityCompared, ETASeconds: d.EtaS, LateSeconds: d.LateS, Findings: []ScrubFinding{},
			FinishedAt: unixTime(d.FinishedUnix), NextAt: unixTime(d.NextUnix), Queued: d.Queued}
		for _, f := range d.Findings {
			info.Findings = append(info.Findings, findingFromPB(f))
		}
		list = append(list, info)
	}
	return list
}

// unixTime returns the zero time for 0.
func unixTime(seconds int64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}
