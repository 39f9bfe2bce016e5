package inprocess

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/proto/pb"
)

const disputeText = "parity that disagrees with the data in 1 segment"

// dispute reports a segment's first parity shard as a deep scrub does that cannot tell what is wrong.
func dispute(t *testing.T, c *Cell, seg *pb.Segment) {
	shard := seg.Geometry.K
	p := seg.Placements[shard]
	ask(t, c, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.ReportShards(ctx, &pb.ReportShardsRequest{Reports: []*pb.ShardReport{{Kind: uint32(errs.Internal),
			Shard: &pb.ShardRef{Segment: seg.Id, Shard: shard, Generation: p.Generation, Device: p.Device}}}})
		return err
	})
}

// disputedVolume starts a cell whose closed volume v has one segment, which is disputed.
func disputedVolume(t *testing.T) (*Cell, *client.Cell, *pb.Segment) {
	timing := quick()
	timing.RebuildAfter, timing.CleanAfter = time.Second, 100*time.Millisecond
	c := start(t, Options{Chunkds: 6, Timing: timing, SweepEvery: time.Second})
	v, _, seg := selfSummedVolume(t, c)
	closed(t, v)
	finalized(t, c, "v")
	dispute(t, c, seg)
	return c, c.Dial(), seg
}

func hasSegment(t *testing.T, c *Cell, seg *pb.Segment) bool {
	return slices.ContainsFunc(segments(t, c, "v"), func(s *pb.Segment) bool { return s.Id == seg.Id })
}

func TestGarbageCollectionFreesADisputedSegmentOnlyOnceItHasNoLiveData(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, cell, seg := disputedVolume(t)
				v := open(t, cell, "v", writing)
				const live = 16 * block
				succeeds(t, v.Discard(t.Context(), live, 3*mib-live))
				flush(t, v)
				if snapshot {
					succeeds(t, errOf(cell.CreateSnapshots(t.Context(), "v@s")))
				}
				report, err := v.Clean(t.Context())
				if err != nil || report.Moved != 0 || !hasSegment(t, c, seg) {
					t.Fatalf("the disputed blocks were copied: %+v, %v", report, err)
				}
				problems(t, c, cell, disputeText)
				if !snapshot {
					write(t, v, pattern(2, live), 0)
					flush(t, v)
					succeeds(t, errOf(v.Clean(t.Context())))
					problems(t, c, cell, "")
				}
				closed(t, v)
			})
		})
	}
}

func TestAChangeOfGeometryWaitsUntilADeepScrubHasSettledADispute(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, seg := disputedVolume(t)
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "v", client.GeometryOptions{K: 4, M: 2})))
		time.Sleep(10 * time.Second)
		info, err := cell.Volume(t.Context(), "v")
		if err != nil || !strings.Contains(info.WaitsFor, disputeText) || !hasSegment(t, c, seg) {
			t.Fatalf("the change does not wait for the dispute: %q, %v", info.WaitsFor, err)
		}
		scrubbed(t, c, cell, true)
		problems(t, c, cell, "")
		c.Within(10*time.Minute, "the segment is rewritten", func() error {
			if hasSegment(t, c, seg) {
				return fmt.Errorf("segment %d remains", seg.Id)
			}
			return nil
		})
	})
}

// A rebuilt shard agrees with its sources even if they are wrong.
func TestARebuildNeitherSettlesADisputeNorDeletesTheFormerShard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, seg := disputedVolume(t)
		holder, path := placed(c, seg, 3)
		holder.Kill()
		awaitRebuilds(t, c, cell)
		holder.Restart()
		c.WaitUp(cell, 6)
		time.Sleep(10 * time.Second)
		scrubbed(t, c, cell, true)
		problems(t, c, cell, disputeText)
		f, err := holder.Disk.Open(path)
		if err != nil {
			t.Fatalf("the former parity, which may be the only right copy, is gone: %v", err)
		}
		succeeds(t, f.Close())
	})
}
