package export

import (
	"context"
	"strings"
	"time"

	"strake/client"
	"strake/internal/iotimeout"
	"strake/internal/task"
)

const (
	// retryPause is the wait before a request is repeated. The client has already retried
	// for up to 10 s by then, so this only keeps a quick failure from spinning.
	retryPause = 200 * time.Millisecond
	// closeOldTimeout bounds the closing of a handle that has lost its lease.
	closeOldTimeout = time.Second
	// logEvery is the least time between log lines about failed requests.
	logEvery = 10 * time.Second
)

// do runs one request and logs its failure.
func (v *Volume) do(ctx context.Context, request func(context.Context, *client.Volume) error) error {
	err := v.retry(ctx, request)
	if err == nil || ctx.Err() != nil {
		return err
	}
	v.warningState.fail(err)
	if now, last := time.Now().UnixNano(), v.logged.Load(); now-last > int64(logEvery) && v.logged.CompareAndSwap(last, now) {
		v.opts.Logger.Error("request failed", "volume", v.name, "err", err)
	}
	return err
}

// retry repeats a request while servers are unreachable (E1 in doc.go). That is safe
// because a request that was not acknowledged may be applied any number of times.
func (v *Volume) retry(ctx context.Context, request func(context.Context, *client.Volume) error) error {
	if v.opts.IOTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = iotimeout.With(ctx, v.opts.IOTimeout)
		defer cancel()
	}
	waited := false
	defer func() {
		if waited {
			v.warningState.leave()
		}
	}()
	for {
		if err := v.Err(); err != nil {
			return err
		}
		h := v.handle.Load()
		err := request(ctx, h)
		if err == nil {
			return nil
		}
		v.warningState.wait(err, !waited)
		waited = true
		switch {
		case lostLease(err) || h != v.handle.Load():
			err = v.reopen(ctx, h, err)
		case temporary(err):
			err = pause(ctx, err)
		case v.snapshotIsGone(ctx, err):
			err = v.fenceOnce(err)
		}
		if err != nil {
			return err
		}
	}
}

func lostLease(err error) bool {
	kind := client.KindOf(err)
	return kind == client.ErrLeaseLost || kind == client.ErrStaleEpoch
}

// temporary reports whether err is transient, and may clear once servers are reachable again.
func temporary(err error) bool {
	switch client.KindOf(err) {
	case client.ErrUnavailable, client.ErrDeadline, client.ErrFrozen, client.ErrOverloaded, client.ErrNotLeader, client.ErrUndecided:
		return true
	}
	return false
}

// pause waits before a retry. If ctx ends first, it returns the error that was to be retried.
func pause(ctx context.Context, err error) error {
	if task.Real.Sleep(ctx, retryPause) != nil {
		return err
	}
	return nil
}

// reopen replaces a handle that has lost its lease, or fences the export if another writer has opened the
// volume or an acknowledged write is missing (E2 and E3 in doc.go). It returns nil when the request can be
// repeated.
func (v *Volume) reopen(ctx context.Context, old *client.Volume, cause error) error {
	select {
	case v.reopening <- struct{}{}:
		defer func() { <-v.reopening }()
	case <-ctx.Done():
		return client.WrapError(ctx.Err(), "wait for %s to be reopened", v.name)
	}
	if v.Err() != nil || v.handle.Load() != old {
		return v.Err() // another request came first
	}
	if !v.opts.Reconnect || v.opts.ReadOnly {
		return v.fence(cause)
	}
	at := old.Position()
	// With Resume, Force replaces only this process's handle, which may not know yet that its lease is gone.
	h, err := v.cell.Open(ctx, v.name, client.OpenOptions{Write: true, Force: true, Class: v.opts.Class, Resume: &at})
	switch {
	case err == nil:
		v.use(h)
		v.opts.Logger.Info("volume reopened after its session expired", "volume", v.name)
		ctx, cancel := context.WithTimeout(ctx, closeOldTimeout)
		defer cancel()
		_ = old.CloseContext(ctx) // the only possible error is the lost lease
		return nil
	case ctx.Err() != nil || temporary(err) || lostLease(err): // the new session may not exist yet
		return pause(ctx, err)
	case v.opts.WaitForSpace && client.KindOf(err) == client.ErrNoSpace:
		return pause(ctx, err)
	}
	return v.fence(err)
}

// snapshotIsGone reports whether a request failed because the export's snapshot was removed while the
// session was expired. Only the session was pinning the snapshot's data.
func (v *Volume) snapshotIsGone(ctx context.Context, err error) bool {
	if !strings.Contains(v.name, "@") || client.KindOf(err) != client.ErrNotFound {
		return false
	}
	kind := client.KindOf(v.checkSnapshot(ctx))
	return kind == client.ErrNotFound || kind == client.ErrConflict
}

// fenceOnce is like fence, for a caller that does not hold the reopening token.
func (v *Volume) fenceOnce(cause error) error {
	v.reopening <- struct{}{} // an export of a snapshot is never reopened, so this does not wait long
	defer func() { <-v.reopening }()
	if err := v.Err(); err != nil {
		return err
	}
	return v.fence(cause)
}

// fence fails the export permanently. The caller holds the reopening token.
func (v *Volume) fence(cause error) error {
	v.fenceErr = &client.Error{Op: "export " + v.name, Kind: client.ErrLeaseLost, Cause: cause,
		Hint: "stop using this disk, export the volume again, and check its file system"}
	close(v.fenced)
	v.opts.Logger.Error("export fenced", "volume", v.name, "err", cause)
	return v.fenceErr
}

// Fenced is closed when a request or Refresh has found that the export lost the volume permanently.
func (v *Volume) Fenced() <-chan struct{} { return v.fenced }

// Err returns why the export is fenced, or nil.
func (v *Volume) Err() error {
	select {
	case <-v.fenced:
		return v.fenceErr
	default:
		return nil
	}
}
