package bench

import (
	"context"
	"fmt"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

// readSet is a volume that read cases use.
type readSet struct {
	name string
	size int64
}

// readSet returns the volume that read cases use now.
func (b *bench) readSet() readSet {
	if b.variant != nil {
		return *b.variant
	}
	return readSet{b.volumeName(), b.Size}
}

// withVolume calls measure while read cases use another volume, and then removes that volume.
func (b *bench) withVolume(ctx context.Context, suffix string, size int64, measure func(volume string) error) error {
	b.variant = &readSet{b.volumeName() + suffix, size}
	defer func() { b.variant = nil }()
	volume, err := b.readVolume(ctx)
	if err != nil {
		return err
	}
	if err := measure(volume); err != nil {
		return err
	}
	return b.remove(ctx, []*worker.Job{{Volume: volume}})
}

// large runs the cases on a working set that is cases.LargeFactor times as large.
func (b *bench) large(ctx context.Context) error {
	if len(b.plan.Large) == 0 {
		return nil
	}
	return b.withVolume(ctx, "-large", cases.LargeFactor*b.Size, func(string) error {
		return b.measureAll(ctx, b.plan.Large, cases.LargePrefix)
	})
}

// aged runs the cases on a volume that random writes have fragmented: first at once, and then
// after the volume has been idle.
func (b *bench) aged(ctx context.Context) error {
	if len(b.plan.Aged)+len(b.plan.AgedIdle) == 0 {
		return nil
	}
	return b.withVolume(ctx, "-aged", b.Size, func(volume string) error {
		b.notify("overwrite "+volume+" at random", nil)
		if err := b.prepare(ctx, worker.DoAge, volume, b.Size); err != nil {
			return errs.Wrap(err, "overwrite volume %s", volume)
		}
		if err := b.measureAll(ctx, b.plan.Aged, cases.AgedPrefix); err != nil || len(b.plan.AgedIdle) == 0 {
			return err
		}
		b.notify(fmt.Sprintf("leave %s idle for %v", volume, b.Idle), nil)
		if err := wait(ctx, b.Idle); err != nil {
			return err
		}
		return b.measureAll(ctx, b.plan.AgedIdle, cases.AgedIdlePrefix)
	})
}
