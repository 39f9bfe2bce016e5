package digest

import (
	"context"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// reportEvery is the least time between two reports of progress.
const reportEvery = time.Second

// reporter tells the leader how far a digest is, and at last its leaves, for the agents that wait for them. A digest does
// not depend on it, so it ignores errors. The leader asks again for leaves that it lacks.
type reporter struct {
	leader pb.PeersClient // nil means that nothing is reported
	rt     task.Runtime
	tag    uint64

	mu          sync.Mutex // guards all below
	done, total layout.BlockCount
	reported    time.Time
}

// begin reports the size of the work.
func (r *reporter) begin(ctx context.Context, leaves []layout.Range) {
	for _, blocks := range leaves {
		r.total += blocks.Count
	}
	r.advance(ctx, 0)
}

// advance counts blocks as done. It is safe for concurrent use.
func (r *reporter) advance(ctx context.Context, blocks layout.BlockCount) {
	if r.leader == nil {
		return
	}
	r.mu.Lock()
	r.done += blocks
	progress := &pb.DigestProgress{DoneBytes: uint64(r.done.Bytes()), TotalBytes: uint64(r.total.Bytes())}
	due := r.rt.Now().Sub(r.reported) >= reportEvery
	if due {
		r.reported = r.rt.Now()
	}
	r.mu.Unlock()
	if due {
		_, _ = r.leader.ReportTagLeaves(ctx, &pb.ReportTagLeavesRequest{Snapshot: r.tag, Progress: progress})
	}
}

// finish reports the leaves.
func (r *reporter) finish(ctx context.Context, leaves *pb.TagLeaves) {
	if r.leader == nil {
		return
	}
	request := &pb.ReportTagLeavesRequest{Snapshot: r.tag, TooMany: len(leaves.Numbers) > pb.MaxTagLeaves}
	if !request.TooMany {
		request.Leaves = leaves
	}
	_, _ = r.leader.ReportTagLeaves(ctx, request)
}
