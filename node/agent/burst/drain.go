package burst

import (
	"context"
	"errors"
	"os"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/internal/errs"
)

const (
	// The pause after a round in which a part failed doubles from firstRetry to lastRetry.
	firstRetry = 100 * time.Millisecond
	lastRetry  = 30 * time.Second
)

// errLost marks data that is missing or corrupt on the local drive.
var errLost = errors.New("the buffered data is lost")

// drainAll copies a tenant's queued parts to the cell, until ctx ends.
func (b *Buffer) drainAll(ctx context.Context, t *tenant) {
	for pause := firstRetry; ctx.Err() == nil; {
		var retry <-chan time.Time
		if b.drainRound(ctx, t) {
			pause = firstRetry
		} else {
			retry, pause = time.After(pause), min(2*pause, lastRetry)
		}
		select {
		case <-ctx.Done():
		case <-t.wake:
		case <-retry:
		}
	}
}

// drainRound tries each queued part once, and reports whether all are done.
func (b *Buffer) drainRound(ctx context.Context, t *tenant) bool {
	done := true
	for _, p := range t.queued() {
		switch err := p.drain(ctx); {
		case ctx.Err() != nil:
			return false
		case err != nil:
			b.cfg.Log.Warn("cannot drain a buffered checkpoint, retrying", "checkpoint", p.Save, "rank", p.Rank, "err", err)
			done = false
		default:
			t.dequeue(p)
		}
	}
	return done
}

// drain returns nil once the part is no longer needed. Every step may be repeated.
func (p *Part) drain(ctx context.Context) error {
	cell, err := p.buffer.cfg.Cell(ctx, p.Tenant)
	if err != nil {
		return err
	}
	state, err := checkpoint.StateOf(ctx, cell, p.Save)
	if err != nil || state == checkpoint.Gone || state == checkpoint.Durable {
		return err
	}
	finished, err := checkpoint.RankFinished(ctx, cell, p.Save, p.Rank)
	if err == nil && !finished {
		err = p.copy(ctx, cell.ForJob(p.Job, ""))
	}
	if errors.Is(err, errLost) && state == checkpoint.Buffered { // a save in an earlier state cannot be abandoned yet
		p.buffer.cfg.Log.Error("giving up a buffered checkpoint", "checkpoint", p.Save, "rank", p.Rank, "err", err)
		return checkpoint.Abandon(ctx, cell, p.Save)
	}
	if err == nil {
		_, err = checkpoint.FinishRank(ctx, cell, p.Save, p.Rank)
	}
	return err
}

// copy writes the part to its volume, and makes that durable.
func (p *Part) copy(ctx context.Context, cell *client.Cell) (err error) {
	f, err := os.Open(p.path + ".data")
	if errors.Is(err, os.ErrNotExist) {
		return errors.Join(errLost, err)
	} else if err != nil {
		return err
	}
	defer f.Close()
	volume, err := checkpoint.OpenRank(ctx, cell, p.Save, p.Rank, p.Size)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, volume.CloseContext(ctx)) }()
	memory := make([]byte, min(p.Size, maxExtentBytes))
	for _, x := range p.Extents {
		data := memory[:x.Length]
		if _, err := f.ReadAt(data, x.Offset); err != nil {
			return errors.Join(errLost, err)
		}
		if !x.matches(data) {
			return errors.Join(errLost, errs.New(errs.Corrupt, "read "+f.Name(), "%d bytes at %d do not match their checksum", x.Length, x.Offset))
		}
		if _, err := volume.WriteAtContext(ctx, data, x.Offset); err != nil {
			return err
		}
	}
	return nil
}
