package agent

import (
	"cmp"
	"context"
	"slices"

	"strake/client"
	"strake/internal/call"
	"strake/internal/errs"
	wire "strake/proto/agent"
)

// target is what the header of a data request refers to.
type target struct {
	volume *volume
	buffer *mapping // the caller must release it
	class  string
}

func (c *session) targetOf(r *request) (t target, err error) {
	if t.volume, t.class, err = c.volumeOf(r); err == nil {
		t.buffer, err = c.useBuffer(r.Buffer)
	}
	return t, err
}

// volumeOf returns the request's handle and class.
func (c *session) volumeOf(r *request) (*volume, string, error) {
	v, err := held[*volume](c, r.Handle)
	if err != nil {
		return nil, "", err
	}
	if r.Class == 0 {
		return v, v.class, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Class >= uint32(len(c.classes)) {
		return nil, "", errs.New(errs.InvalidArgument, "", "unknown class number %d", r.Class).WithHint("get the number from the class method")
	}
	return v, c.classes[r.Class], nil
}

func (c *session) read(ctx context.Context, r *request) error {
	if f := c.file(r.Handle); f != nil {
		return c.transferFile(ctx, r, f.Read)
	}
	t, err := c.targetOf(r)
	if err != nil {
		return err
	}
	defer t.buffer.release()
	total, err := decodeBatch(r, t.buffer, t.volume.Name(), t.volume.Size())
	if err == nil {
		err = checkDisjoint(r.ranges)
	}
	if err == nil {
		err = t.volume.reader.ReadBatchIn(ctx, t.class, r.batch)
	}
	if err != nil {
		return err
	}
	r.value = total
	if r.Flags&wire.ReportPressure != 0 {
		r.result = encodePressure(ctx)
	}
	return nil
}

func (c *session) write(ctx context.Context, r *request) error {
	if f := c.file(r.Handle); f != nil {
		return c.transferFile(ctx, r, f.Write)
	}
	if part, ok := c.bufferedPart(r.Handle); ok {
		return c.writeBuffered(r, part)
	}
	t, err := c.targetOf(r)
	if err != nil {
		return err
	}
	defer t.buffer.release()
	total, err := decodeBatch(r, t.buffer, t.volume.Name(), t.volume.Size())
	if err == nil {
		err = t.volume.checkWriteClass(t.class)
	}
	for i := 0; err == nil && i < len(r.batch); i++ {
		_, err = t.volume.WriteAtContext(ctx, r.batch[i].Buf, r.batch[i].Offset)
	}
	if err == nil {
		r.value = total
	}
	return err
}

func (c *session) flush(ctx context.Context, r *request) error {
	if f := c.file(r.Handle); f != nil {
		return f.Flush(ctx)
	}
	v, class, err := c.volumeOf(r)
	if err == nil {
		err = v.checkWriteClass(class)
	}
	if err != nil {
		return err
	}
	return v.Flush(ctx)
}

// countForObjective counts a finished request against its class's latency objective, if it is a read, or a write or
// a flush of a volume. Writes to files are buffered, so they are not counted: only the few that fill a
// buffer would be measured.
func (c *session) countForObjective(ctx context.Context, r *request, err error) {
	if call.CounterOf(ctx) == nil {
		return
	}
	reads := r.Op == wire.OpRead || r.Op == wire.OpReadSamples
	writesVolume := (r.Op == wire.OpWrite || r.Op == wire.OpFlush) && c.file(r.Handle) == nil
	if !reads && !writesVolume {
		return
	}
	total := 0
	for _, x := range r.batch {
		total += len(x.Buf)
	}
	call.End(ctx, total, err)
}

func (v *volume) checkWriteClass(class string) error {
	if v.writable && class != v.class {
		return errs.New(errs.InvalidArgument, "write "+v.Name(), "the handle was not opened in class %s", class).
			WithHint("writes run in the handle's class: give the class to open")
	}
	return nil
}

// decodeBatch fills r.ranges and r.batch from the body, and returns the bytes that they
// cover. It checks all ranges before any is used, so a bad write changes nothing.
func decodeBatch(r *request, buffer *mapping, name string, volumeSize int64) (total uint64, err error) {
	if r.ranges, err = wire.DecodeRanges(r.body, r.ranges[:0]); err != nil {
		return 0, err
	}
	r.batch = r.batch[:0]
	size := uint64(volumeSize)
	for _, x := range r.ranges {
		buf, err := buffer.slice(x.At, x.Length)
		if err != nil {
			return 0, err
		}
		if x.Offset > size || x.Length > size-x.Offset {
			return 0, errs.New(errs.OutOfRange, "", "%d bytes at %d are outside the %d bytes of %s", x.Length, x.Offset, size, name)
		}
		total += x.Length
		if x.Length > 0 {
			r.batch = append(r.batch, client.Range{Offset: int64(x.Offset), Buf: buf})
		}
	}
	return total, checkBatchBytes(total)
}

func checkBatchBytes(total uint64) error {
	if total > wire.MaxBatchBytes {
		return errs.New(errs.TooLarge, "", "the request covers %d bytes; the limit is %d", total, uint64(wire.MaxBatchBytes)).WithHint("split the batch")
	}
	return nil
}

// checkDisjoint refuses reads that overlap in the buffer, which would fail each other's
// checksums. It reorders ranges.
func checkDisjoint(ranges []wire.Range) error {
	slices.SortFunc(ranges, func(a, b wire.Range) int { return cmp.Compare(a.At, b.At) })
	var end uint64
	for _, x := range ranges {
		if x.Length == 0 {
			continue
		}
		if x.At < end {
			return errs.New(errs.InvalidArgument, "", "two ranges overlap at byte %d of the buffer", x.At)
		}
		end = x.At + x.Length
	}
	return nil
}
