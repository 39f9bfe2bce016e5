package e2e

import (
	"context"
	endian "encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/workload"
	"strake/internal/layout"
	"strake/proto/blocksum/mismatch"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/transport"
)

var (
	mismatchLine   = regexp.MustCompile(`cause=(\w+) segment=(\d+) shard=(\d+) `)
	incompleteLine = regexp.MustCompile(`shard rebuilt with missing blocks.* segment=(\d+) shard=(\d+) `)
	wrongBlock     = regexp.MustCompile(`block (\d+)`)
)

// unexplainedMismatches returns the logged mismatches that are not about a stored block of a damaged
// shard, and the number of those that are. A shard also counts as damaged if its rebuild lacked
// sources, as happens when its segment is freed meanwhile.
func unexplainedMismatches(logs string, damaged map[string]bool) (lines []string, explained int) {
	incomplete := map[string]bool{}
	for _, m := range incompleteLine.FindAllStringSubmatch(logs, -1) {
		incomplete[m[1]+"/"+m[2]] = true
	}
	for line := range strings.Lines(logs) {
		if !strings.Contains(line, mismatch.Message) {
			continue
		}
		m := mismatchLine.FindStringSubmatch(line)
		stored := m != nil && (m[1] == string(mismatch.Stored) || m[1] == string(mismatch.Unknown))
		if stored && !strings.Contains(line, "decode") && (damaged[m[2]+"/"+m[3]] || incomplete[m[2]+"/"+m[3]]) {
			explained++
		} else {
			lines = append(lines, line)
		}
	}
	return lines, explained
}

func TestOnlyStoredDamageOfADamagedShardExplainsAMismatch(t *testing.T) {
	for fields, want := range map[string]int{
		"cause=stored segment=7 shard=1 offset=0":                           0,
		"cause=stored segment=7 shard=2 offset=0":                           1,
		"cause=transient segment=7 shard=1 offset=0":                        1,
		"cause=map segment=7 shard=1 offset=0":                              1,
		`cause=unknown segment=7 shard=1 offset=0 detail="decode shard: …"`: 1,
		"in another format":                                                 1,
	} {
		if got, _ := unexplainedMismatches(mismatch.Message+" "+fields+"\n", map[string]bool{"7/1": true}); len(got) != want {
			t.Errorf("%s: %d unexplained, want %d", fields, len(got), want)
		}
	}
}

// checkMismatches fails the test for any wrong block that the product caught and the test did not cause.
func (x *torture) checkMismatches() {
	x.t.Helper()
	paths, err := filepath.Glob(filepath.Join(x.c.Dir(), "*.log"))
	check(x.t, err)
	var logs strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		check(x.t, err)
		logs.Write(text[:strings.LastIndexByte(string(text), '\n')+1])
	}
	lines, explained := unexplainedMismatches(logs.String(), x.damaged)
	if len(lines) > 0 {
		x.t.Fatalf("mismatches that no injected damage explains:\n%s", strings.Join(lines, ""))
	}
	x.t.Logf("injected damage explains all %d mismatches so far", explained)
}

// verifyVolume checks a volume against its history, and shows how a wrong block is stored.
func (x *torture) verifyVolume(when string, cell *client.Cell, history *workload.History, v *client.Volume) {
	x.t.Helper()
	err := history.Check(v)
	if err == nil {
		return
	}
	x.t.Errorf("%s %s: %v\nby that reader again: %v", v.Name(), when, err, history.Check(v))
	if m := wrongBlock.FindStringSubmatch(err.Error()); m != nil {
		block, _ := strconv.ParseInt(m[1], 10, 64)
		x.describeBlock(cell, v.Name(), block)
	}
	x.t.FailNow()
}

// describeBlock logs a block's extent, and what each shard has in its row. Only a snapshot shows its
// extents, so they are those of now, and garbage collection may have changed them since the read.
func (x *torture) describeBlock(cell *client.Cell, volume string, block int64) {
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	_, err := cell.CreateSnapshots(ctx, volume+"@evidence")
	check(x.t, err)
	snapshot, err := cell.Open(ctx, volume+"@evidence", client.OpenOptions{})
	check(x.t, err)
	places, err := snapshot.Locate(ctx, block*workload.BlockSize, workload.BlockSize, nil)
	check(x.t, err)
	if len(places) == 0 {
		x.t.Logf("the extent map says that block %d holds no data", block)
	}
	id, err := strconv.ParseUint(cell.ID(), 16, 64)
	check(x.t, err)
	const shardShift = 48 // an address is a shard and an offset
	list := x.segmentsOf(volume)
	for _, at := range places {
		offset := layout.ShardOffset(at.Address % (1 << shardShift))
		x.t.Logf("block %d is at %d of shard %d/%d", block, offset, at.Segment, at.Address>>shardShift)
		segment := list.Segments[slices.IndexFunc(list.Segments, func(s *pb.Segment) bool { return s.Id == at.Segment })]
		for shard, p := range segment.Placements {
			ref := frame.ShardRef{ShardKey: layout.ShardKey{Segment: layout.SegmentID(at.Segment), Shard: layout.ShardIndex(shard)}, Generation: layout.Generation(p.Generation)}
			server := x.c.Chunkds[p.Server-1]
			x.t.Logf("shard %d, generation %d, on %s: %s", shard, p.Generation, server.Name, x.describeRow(ctx, server.Addr, layout.CellID(id), ref, offset))
		}
	}
}

// describeRow returns the stripe header and the stamp of one stored block, or why they cannot be read.
func (x *torture) describeRow(ctx context.Context, address string, cell layout.CellID, ref frame.ShardRef, offset layout.ShardOffset) string {
	hello := func(string) frame.HelloBody { return frame.HelloBody{Cell: cell} }
	pool := transport.NewPool(transport.NewTCPOver(transport.Dialer(x.policy()), transport.Settings{}), transport.PoolOptions{Hello: hello})
	defer pool.Close()
	conn, err := pool.GetLane(ctx, address, 0)
	if err != nil {
		return err.Error()
	}
	body, block := frame.ReadBody{Shard: ref, Ranges: []frame.ReadRange{{Offset: offset, Length: layout.BlockSize}}}, make([]byte, layout.BlockSize)
	done := make(chan struct{})
	call := &transport.Call{Request: frame.Request{Kind: frame.Read, Flags: frame.Headers, Class: layout.ClassTraining, Token: conn.Peer().Handle},
		Meta: body.AppendTo(nil), Into: [][]byte{block}, Done: func(*transport.Call) { close(done) }}
	if err := conn.Submit(call); err != nil {
		return err.Error()
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	<-done
	if call.Err != nil {
		return call.Err.Error()
	}
	h, _, err := stripe.Decode(call.ReplyMeta[4:])
	if err != nil {
		return "no stripe"
	}
	return fmt.Sprintf("stamp of block %d, operation %d; stripe %d at %d, %v, %+v, flags %d, ranges %v",
		endian.LittleEndian.Uint64(block[16:]), endian.LittleEndian.Uint64(block[24:]), h.Seq, h.Offset, h.Geometry, h.Shape, h.Flags, h.Ranges)
}
