package volumes

import (
	"context"
	"errors"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

// Learn records how far volumes are flushed.
func (p *Pool) Learn(positions []*filespb.VolumePosition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, reported := range positions {
		number, at := files.VolumeNumber(reported.Volume), files.Position{Epoch: reported.Epoch, Seq: reported.Seq}
		if p.positions[number].Before(at) {
			p.positions[number] = at
		}
	}
}

// With runs a read through the node's writer if it has one, and otherwise through a handle for reading.
func (p *Pool) With(ctx context.Context, number files.VolumeNumber, read func(files.Volume) error) error {
	own := p.useOwn(number)
	if own == nil {
		return p.withFollowed(ctx, number, read)
	}
	defer p.Release(own)
	err := read(own.handle)
	if err == nil {
		return nil
	}
	if isFenced(own.handle, err) {
		return p.withFollowed(ctx, number, read)
	}
	if !files.Damaged(err) {
		return err
	}
	// An outdated map can also look like damage, so only a reader's verdict counts.
	followErr := p.withFollowed(ctx, number, read)
	if errors.Is(followErr, files.ErrHole) && own.handle.Err() == nil { // The blocks are not flushed yet.
		return err
	}
	return followErr
}

// isFenced reports whether a writer's read has failed because the volume has had another writer since, or was
// removed. A read can find that out before the writer does.
func isFenced(writer files.Volume, err error) bool {
	switch errs.KindOf(err) {
	case errs.LeaseLost, errs.StaleEpoch, errs.NotFound:
		return true
	}
	return writer.Err() != nil
}

// useOwn returns a volume that the node writes, which the caller must release, or nil.
func (p *Pool) useOwn(number files.VolumeNumber) *Volume {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.own[number]
	if v == nil || !v.usable() {
		return nil
	}
	v.users++
	return v
}

func (p *Pool) withFollowed(ctx context.Context, number files.VolumeNumber, read func(files.Volume) error) error {
	v, flushed := p.useFollowed(number)
	defer p.Release(v)
	err := p.readFollowed(ctx, v, flushed, read)
	if errs.KindOf(err) == errs.NotFound { // The volume was empty, and has been removed.
		return files.ErrHole
	}
	return err
}

// useFollowed returns a volume, which the caller must release, and how far it is known to be flushed.
func (p *Pool) useFollowed(number files.VolumeNumber) (*Volume, files.Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.followed[number] == nil {
		p.followed[number] = &Volume{number: number, opening: task.NewSemaphore(p.cfg.RT, 1)}
	}
	p.followed[number].users++
	return p.followed[number], p.positions[number]
}

// readFollowed reads a volume that another node may be writing. A block is written only once (invariant F1
// of package files), so whatever the handle finds is right, and it needs to catch up with the volume's log
// only when it finds a hole.
func (p *Pool) readFollowed(ctx context.Context, v *Volume, flushed files.Position, read func(files.Volume) error) error {
	if err := p.retryWhileUnavailable(ctx, func() error { return p.follow(ctx, v) }); err != nil {
		return err
	}
	if err := read(v.handle); !errors.Is(err, files.ErrHole) {
		return err
	}
	if err := p.retryWhileUnavailable(ctx, func() error { return v.handle.CatchUp(ctx, flushed) }); err != nil {
		return err
	}
	return read(v.handle)
}

// follow opens a volume for reading, unless it is open.
func (p *Pool) follow(ctx context.Context, v *Volume) error {
	if err := v.opening.Acquire(ctx); err != nil {
		return err
	}
	defer v.opening.Release()
	if v.handle != nil {
		return nil
	}
	if err := p.following.Acquire(ctx); err != nil {
		return err
	}
	defer p.following.Release()
	handle, err := p.openVolume(ctx, v.number, false)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	v.handle = handle
	return nil
}

// Flushed returns how far a volume is known to be flushed.
func (p *Pool) Flushed(number files.VolumeNumber) files.Position {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.positions[number]
}
