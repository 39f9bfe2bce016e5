package hostio

import (
	"context"

	"strake/client"
)

// writer writes to a volume with several requests in flight, and stores no zero blocks.
type writer struct {
	vol     *client.Volume
	window  int              // the most bytes in flight
	pending []pendingRequest // oldest first
	bytes   int              // the total size of the requests in flight
}

// pendingRequest is a request that was started.
type pendingRequest struct {
	bytes int
	wait  func(context.Context) error
}

// write starts to write p at off. The caller may reuse p when it returns.
func (w *writer) write(ctx context.Context, p []byte, off int64) error {
	for run, zero := range Runs(p, off) {
		var err error
		if zero {
			err = w.zero(ctx, off, int64(len(run)))
		} else if err = w.makeRoom(ctx); err == nil {
			w.pending = append(w.pending, pendingRequest{len(run), w.vol.WriteAsync(run, off).Wait})
			w.bytes += len(run)
		}
		if err != nil {
			return err
		}
		off += int64(len(run))
	}
	return nil
}

// zero starts to make a range read as zeros. It sends a request only if the range holds data.
func (w *writer) zero(ctx context.Context, off, n int64) error {
	start, end := off+n, off
	for e, err := range w.vol.Extents(ctx, off, n) {
		if err != nil {
			return err
		}
		start, end = min(start, e.Offset), e.End()
	}
	if start >= end {
		return nil
	}
	if err := w.makeRoom(ctx); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- w.vol.WriteZeroes(ctx, start, end-start) }()
	w.pending = append(w.pending, pendingRequest{wait: func(context.Context) error { return <-done }})
	return nil
}

func (w *writer) makeRoom(ctx context.Context) error {
	for len(w.pending) >= maxInFlight || w.bytes >= w.window {
		oldest := w.pending[0]
		w.pending, w.bytes = w.pending[1:], w.bytes-oldest.bytes
		if err := oldest.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// take hands over the requests in flight. The caller waits for each of them once.
func (w *writer) take() []pendingRequest {
	pending := w.pending
	w.pending, w.bytes = nil, 0
	return pending
}
