package watch

import (
	"context"
	"time"

	"strake/client"
	"strake/client/checkpoint"
)

// The lists in this file are costly, so they are read only while pages ask for them.

const (
	// relistAfter is how long a list is reused.
	relistAfter = 15 * time.Second
	// listWait is how long a page waits for a new list.
	listWait = 2 * time.Second
)

// demand carries the refresh requests for one list. Each request is a channel, which is closed when the
// list has been read.
type demand chan chan struct{}

// ask requests a refresh and waits briefly for it. It does nothing during another refresh, or without a connection.
func (d demand) ask(ctx context.Context) {
	done := make(chan struct{})
	select {
	case d <- done:
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(listWait):
		}
	default:
	}
}

func (d demand) serve(ctx context.Context, read reader) {
	for {
		select {
		case done := <-d:
			_ = read(ctx) // read stores any error in the list's Reading
			close(done)
		case <-ctx.Done():
			return
		}
	}
}

// Checkpoints returns the checkpoints of all runs.
func (w *Watcher) Checkpoints(ctx context.Context) Reading[[]checkpoint.Info] {
	if time.Since(w.State().Checkpoints.At) > relistAfter {
		w.checkpoints.ask(ctx)
	}
	return w.State().Checkpoints
}

// Access returns the certificates and tokens. It does not ask again after a refusal, which the cell audits.
func (w *Watcher) Access(ctx context.Context) Reading[[]client.Access] {
	if r := w.State().Access; time.Since(r.At) > relistAfter && !r.Denied() && !r.NeedsTLS() {
		w.access.ask(ctx)
	}
	return w.State().Access
}
