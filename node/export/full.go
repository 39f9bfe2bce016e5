package export

import (
	"context"
	"sync"

	"strake/client"
)

// spaceWait holds the requests that wait for space (E4 in doc.go). They retry one at a time, so that
// they neither flood the metadata service nor keep discards waiting behind them in the writer.
type spaceWait struct {
	retrySlot chan struct{} // a semaphore, held by the one request that is backing off before its retry

	mu      sync.Mutex
	waiters int           // guarded by mu
	cause   error         // guarded by mu: the last ErrNoSpace; nil without waiters
	freed   chan struct{} // guarded by mu: closed and replaced when a waiter has left
}

// WaitsForSpace returns the out-of-space error that is blocking requests, or nil if no request is blocked.
func (v *Volume) WaitsForSpace() error {
	v.full.mu.Lock()
	defer v.full.mu.Unlock()
	return v.full.cause
}

// change runs a request that needs space, and retries it while there is none.
func (v *Volume) change(ctx context.Context, oneAtATime bool, request func(context.Context, *client.Volume) error) error {
	if !v.opts.WaitForSpace {
		return v.do(ctx, request)
	}
	var refusal error
	err := v.do(ctx, func(ctx context.Context, h *client.Volume) error {
		for {
			err := request(ctx, h)
			if client.KindOf(err) != client.ErrNoSpace {
				if err != nil && refusal != nil && ctx.Err() != nil {
					return refusal // the refusal explains the timeout
				}
				return err
			}
			freed := v.refused(err, refusal == nil)
			refusal = err
			if !v.full.await(ctx, oneAtATime, freed) {
				return refusal
			}
		}
	})
	if refusal != nil {
		v.leave(err)
	}
	return err
}

// refused records an out-of-space error, and returns a channel that is closed when the next waiter leaves.
func (v *Volume) refused(err error, first bool) <-chan struct{} {
	w := &v.full
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiters == 0 {
		w.freed = make(chan struct{})
		v.opts.Logger.Warn("writes wait for space", "volume", v.name, "err", err, "hint", client.HintOf(err))
	}
	w.cause = err
	if first {
		w.waiters++
	}
	return w.freed
}

// await returns true when a request should try again, and false if ctx ends first.
func (w *spaceWait) await(ctx context.Context, oneAtATime bool, freed <-chan struct{}) bool {
	if oneAtATime {
		select {
		case w.retrySlot <- struct{}{}:
			defer func() { <-w.retrySlot }()
		case <-freed:
			return true
		case <-ctx.Done():
			return false
		}
	}
	return pause(ctx, context.Canceled) == nil
}

// leave removes a waiter whose request has finished with err, and wakes all other waiters to retry.
func (v *Volume) leave(err error) {
	w := &v.full
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.freed)
	w.freed = make(chan struct{})
	w.waiters--
	if w.waiters > 0 {
		return
	}
	w.cause = nil
	if err == nil {
		v.opts.Logger.Info("writes no longer wait for space", "volume", v.name)
	}
}
