package watch

import (
	"context"
	"time"

	"strake/client/checkpoint"
)

const (
	// relistAfter is how long a list of checkpoints is reused, because it reads each one's manifest.
	relistAfter = 30 * time.Second
	// listWait is how long a page waits for a new list.
	listWait = 2 * time.Second
)

// Checkpoints returns the checkpoints of all runs. They are listed only while pages ask for them.
func (w *Watcher) Checkpoints(ctx context.Context) Reading[[]checkpoint.Info] {
	if time.Since(w.State().Checkpoints.At) > relistAfter {
		done := make(chan struct{})
		select {
		case w.listCheckpoints <- done:
			select {
			case <-done:
			case <-ctx.Done():
			case <-time.After(listWait):
			}
		default: // it is at work, or there is no connection
		}
	}
	return w.State().Checkpoints
}

// onRequest runs read whenever Checkpoints asks.
func (w *Watcher) onRequest(ctx context.Context, read reader) {
	for {
		select {
		case done := <-w.listCheckpoints:
			_ = read(ctx) // the reading has its error
			close(done)
		case <-ctx.Done():
			return
		}
	}
}
