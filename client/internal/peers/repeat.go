package peers

import (
	"time"

	"strake/client/internal/peers/lateness"
	"strake/proto/frame"
	"strake/proto/transport"
)

// repeatTimeout is longer than a class with a low weight usually waits in a queue.
const repeatTimeout = 30 * time.Second

// Repeat reads a range again in the background, only so that the estimator learns how much of the latency
// is queueing and how much is spent at the drive.
func (s *Peers) Repeat(r lateness.Request, request frame.Request, shard frame.ShardRef, at frame.ReadRange) {
	s.Go(func() {
		body := frame.ReadBody{Shard: shard, Ranges: []frame.ReadRange{at}}
		call := &transport.Call{Request: request, Meta: body.AppendTo(nil), Into: [][]byte{make([]byte, at.Length)}}
		r.SentAt = s.Session.RT.Now()
		err := s.DoWithin(s.Session.Context(), repeatTimeout, Target{Server: r.Server, Segment: shard.Segment}, call)
		if err == nil {
			s.Ended(r, call.Reply, nil, s.Session.RT.Now())
		}
	})
}
