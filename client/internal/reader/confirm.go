package reader

import (
	"context"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/reader/read"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/transport"
)

const (
	confirmTimeout = 5 * time.Second
	// maxConfirms bounds the confirmations in flight. Later reads or the scrub find the rest.
	maxConfirms = 16
)

// confirm reads a block again, into private memory, and reports its shard only if the block
// is corrupt there too. Another process may have changed the caller's buffer before it was
// verified, and a report makes the cell discard and rebuild the shard.
func (s *Shared) confirm(segment *session.Segment, shard layout.ShardIndex, at layout.ShardOffset) {
	if s.confirms.Add(1) > maxConfirms {
		s.confirms.Add(-1)
		return
	}
	s.peers.Go(func() {
		defer s.confirms.Add(-1)
		body := frame.ReadBody{Shard: segment.Ref(shard), Ranges: []frame.ReadRange{{Offset: at, Length: layout.BlockSize}}}
		block := [][]byte{make([]byte, layout.BlockSize)}
		call := &transport.Call{Request: frame.Request{Kind: frame.Read, Class: layout.ClassTraining}, Meta: body.AppendTo(nil), Into: block}
		var bad []int
		err := s.peers.DoWithin(context.Background(), confirmTimeout, peers.Target{Server: segment.Shards[shard].Server, Segment: segment.ID}, call)
		if err == nil {
			bad, err = read.Verify(block, call.ReplyMeta)
		}
		if len(bad) > 0 || errs.KindOf(err) == errs.Corrupt {
			s.session.ReportShard(segment, shard, errs.Corrupt, at)
		}
	})
}
