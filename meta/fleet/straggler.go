package fleet

import (
	"context"
	"sync/atomic"

	"strake/internal/task"
)

const (
	// The last server of a call is a straggler if it lags behind the others by stragglerFactor times their
	// latency, plus the call's timeout divided by stragglerShare.
	stragglerFactor = 4
	stragglerShare  = 40
)

// Waiting says how long a call to several servers waits for the last of them.
type Waiting bool

const (
	// AwaitAll gives every server the whole timeout.
	AwaitAll Waiting = false
	// LeaveStraggler cancels the call to a single straggler, whose shards then fail as Canceled.
	LeaveStraggler Waiting = true
)

// callEach calls n servers concurrently. With LeaveStraggler, it cancels the last call if that lags far behind.
func (cl *Client) callEach(ctx context.Context, n int, waiting Waiting, call func(ctx context.Context, i int)) {
	if waiting == AwaitAll || n < 3 { // One peer is too few for a comparison.
		cl.parallel(n, func(i int) { call(ctx, i) })
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began, allEnded := cl.Runtime.Now(), make(chan struct{})
	var ended atomic.Int64
	cl.parallel(n, func(i int) {
		call(ctx, i)
		switch int(ended.Add(1)) {
		case n - 1:
			others := cl.Runtime.Now().Sub(began)
			task.WaitFor(ctx, cl.Runtime, allEnded, stragglerFactor*others+cl.Timeout/stragglerShare)
			cancel()
		case n:
			close(allEnded)
		}
	})
}
