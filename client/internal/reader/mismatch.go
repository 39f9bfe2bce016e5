package reader

import (
	"context"
	"fmt"
	"slices"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/reader/read"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/blocksum/mismatch/recheck"
	"strake/proto/frame"
	"strake/proto/transport"
)

// classifyTimeout bounds the time that one attempt spends on rereading the blocks that failed verification.
const classifyTimeout = 2 * time.Second

// suspect is a block that failed verification. An attempt keeps only the first one for each shard.
type suspect struct {
	recheck.Suspect
	segment *session.Segment
	report  read.Action
}

// addSuspect queues a block that failed verification, to be reread after the attempt.
func (f *fetcher) addSuspect(a *read.Action) {
	sameShard := func(old suspect) bool { return old.segment.ID == a.Segment && old.report.Shard == a.Shard }
	if slices.ContainsFunc(f.suspects, sameShard) {
		return
	}
	c := f.sent[a.Request.ID]
	block := recheck.Suspect{Offset: a.Offset, Tag: a.Tag, Incarnation: c.Reply.Incarnation, Revision: c.revision}
	f.suspects = append(f.suspects, suspect{block, c.segment, *a})
}

// classifySuspects reads each suspect block again and records the result. Reporting a shard as corrupt
// triggers a repair. So it does that only if the block fails verification again, or if the reread fails and
// no other process could have changed the buffer. The application's read waits for the result, since a
// program may exit as soon as its read returns.
func (f *fetcher) classifySuspects(ctx context.Context) {
	ctx, cancel := f.rt.WithTimeout(ctx, classifyTimeout)
	defer cancel()
	for _, s := range f.suspects {
		a := &s.report
		to := peers.Target{Server: s.segment.Shards[a.Shard].Server, Segment: a.Segment}
		shard := recheck.Shard{
			Ref:     s.segment.Ref(a.Shard),
			Request: frame.Request{Class: f.class, Tenant: f.reader.Tenant, Job: f.reader.Job},
			Do:      func(call *transport.Call) error { return f.peers.Do(ctx, to, call) },
		}
		cause, stillWrong, err := shard.Classify(s.Suspect)
		exposed := a.InPlace && f.SharedBuffers // another process may have changed the block
		if exposed && cause == mismatch.Transient && !stillWrong {
			cause = mismatch.Unknown
		}
		f.recordMismatch(cause, a)
		if stillWrong || err != nil && !exposed {
			f.session.ReportShard(s.segment, a.Shard, errs.Corrupt, a.Offset)
		}
	}
	f.suspects = nil
}

// recordMismatch records the block's location but not its volume, which may be a file system's hidden volume.
func (f *fetcher) recordMismatch(cause mismatch.Cause, a *read.Action) {
	at := blocksum.Place{ShardKey: layout.ShardKey{Segment: a.Segment, Shard: a.Shard}, Offset: a.Offset}
	f.session.RecordMismatch(mismatch.Event{Cause: cause, At: at, Detail: fmt.Sprintf("read: %v", a.Err)})
}
