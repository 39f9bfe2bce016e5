package filestest

import (
	"context"
	"maps"

	"strake/files"
	"strake/internal/errs"
)

type block = [files.BlockSize]byte

// volume is the stored state of a volume. It is guarded by Cell.mu.
type volume struct {
	blocks, flushed map[int64]*block // by their offsets
	epoch, seq      uint64
}

func newVolume() *volume { return &volume{blocks: map[int64]*block{}, flushed: map[int64]*block{}} }

// fence ends the volume's writer, and discards its unflushed writes.
func (v *volume) fence() {
	v.epoch++
	v.blocks = maps.Clone(v.flushed)
}

func errFenced() error { return errs.New(errs.LeaseLost, "", "the volume has another writer") }

// Fence simulates the recovery of a volume after its writer has failed.
func (c *Cell) Fence(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.volumes[name].fence()
}

// DataBlocks returns how many blocks all data volumes store.
func (c *Cell) DataBlocks() (count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, v := range c.volumes {
		if name != Index {
			count += len(v.blocks)
		}
	}
	return count
}

// Open implements files.Cell. A writer never waits for the previous writer's lease.
func (c *Cell) Open(_ context.Context, name string, o files.OpenOptions) (files.Volume, error) {
	if fault := c.currentFaults().Open; fault != nil {
		if err := fault(name, o); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.volumes[name]
	if v == nil {
		return nil, errs.New(errs.NotFound, "", "there is no volume %s", name)
	}
	if o.Write {
		v.fence()
	}
	return &handle{cell: c, name: name, options: o, volume: v, epoch: v.epoch}, nil
}

// handle implements files.Volume. Writes and discards must cover whole blocks.
type handle struct {
	cell    *Cell
	name    string
	options files.OpenOptions
	volume  *volume
	epoch   uint64 // the volume's epoch when the handle was opened
}

// use runs an operation under Cell.mu, unless the handle is a writer that has been fenced.
func (h *handle) use(operation func(v *volume) error) error {
	h.cell.mu.Lock()
	defer h.cell.mu.Unlock()
	if h.options.Write && h.epoch != h.volume.epoch {
		return errFenced()
	}
	return operation(h.volume)
}

func (h *handle) ReadAt(_ context.Context, p []byte, off int64) error {
	return h.use(func(v *volume) error {
		visible := v.flushed
		if h.options.Write {
			visible = v.blocks
		}
		for len(p) > 0 {
			within := off % files.BlockSize
			b := visible[off-within]
			if b == nil && h.options.Data {
				return files.ErrHole
			}
			if b == nil {
				b = new(block)
			}
			n := copy(p, b[within:])
			p = p[n:]
			off += int64(n)
		}
		return nil
	})
}

func (h *handle) WriteAt(_ context.Context, p []byte, off int64) error {
	if fault := h.cell.currentFaults().Write; fault != nil {
		if err := fault(h.name); err != nil {
			return err
		}
	}
	return h.use(func(v *volume) error {
		for at := 0; at < len(p); at += files.BlockSize {
			v.blocks[off+int64(at)] = new(block(p[at:]))
		}
		v.seq++
		return nil
	})
}

func (h *handle) WriteDurable(ctx context.Context, p []byte, off int64) error {
	if err := h.WriteAt(ctx, p, off); err != nil {
		return err
	}
	return h.Flush(ctx)
}

func (h *handle) Discard(_ context.Context, off, n int64) error {
	return h.use(func(v *volume) error {
		maps.DeleteFunc(v.blocks, func(at int64, _ *block) bool { return off <= at && at < off+n })
		return nil
	})
}

func (h *handle) Flush(context.Context) error {
	return h.use(func(v *volume) error {
		v.flushed = maps.Clone(v.blocks)
		return nil
	})
}

func (h *handle) Position() files.Position {
	h.cell.mu.Lock()
	defer h.cell.mu.Unlock()
	return files.Position{Epoch: h.epoch, Seq: h.volume.seq}
}

func (h *handle) Holds(ctx context.Context, off, n int64) (bool, error) {
	err := h.ReadAt(ctx, make([]byte, n), off)
	if err == files.ErrHole {
		return false, nil
	}
	return err == nil, err
}

func (h *handle) Err() error { return h.use(func(*volume) error { return nil }) }

// A reader always sees all that is flushed, nothing is ever damaged, and closing a writer flushes nothing.

func (h *handle) CatchUp(context.Context, files.Position) error        { return nil }
func (h *handle) Doubtful(context.Context, int64, int64) (bool, error) { return false, nil }
func (h *handle) Stranded() bool                                       { return false }
func (h *handle) Close(context.Context) error                          { return nil }
