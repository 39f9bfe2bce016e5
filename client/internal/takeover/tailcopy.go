package takeover

import (
	"context"

	"strake/client/internal/fill"
	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/stripe"
)

const (
	// tailTries bounds the segments tried for the tail copy.
	tailTries = 4
	// A tail copy has at most tailSlots slots of payload in flight. A stripe takes at least one.
	tailSlots = 64
	slotBytes = 1 << 20
)

// copyTail appends the tail's stripes again, durably and under the new epoch, to a fresh
// segment. It avoids the servers that did not answer the fence, if there are enough others.
//
// It returns that segment's seal, after an empty seal for each segment where the copy failed:
// the next recovery must not mistake a partial copy for the valid one. With an error it returns
// only the empty seals.
func (r *recoverer) copyTail(ctx context.Context, plan recovery.Plan) (seals []stripe.Seal, err error) {
	if len(plan.Tail) == 0 {
		return nil, nil
	}
	avoid := r.in.SilentServers()
	for try := 1; ; try++ {
		to, err := r.tailSegment(ctx, plan.Tail, avoid)
		if err != nil {
			return seals, err
		}
		c := &tailCopy{recoverer: r, to: r.caller().Fill(to)}
		seal, err := c.run(ctx, plan)
		if err == nil {
			return append(seals, seal), nil
		}
		seals, avoid = append(seals, stripe.NewSeal(to.ID, to.Geometry)), append(avoid, c.to.Failed()...)
		if try == tailTries || ctx.Err() != nil {
			return seals, err
		}
	}
}

// dropCopies seals the segments of a failed copy, as a best effort. The epoch is not closed,
// so the tail stays where it was. If left unsealed, the segments would accumulate with each failed
// recovery, until the volume could not allocate any more.
func (r *recoverer) dropCopies(ctx context.Context, empty []stripe.Seal) {
	if len(empty) == 0 {
		return
	}
	ctx, cancel := r.rt.WithTimeout(context.WithoutCancel(ctx), session.CleanupTimeout)
	defer cancel()
	_ = r.lease.Seal(ctx, empty...) // if this fails, the next recovery seals them
}

// tailCopy copies a tail into one segment, many stripes at once. One Sync for each device
// makes all of it durable.
type tailCopy struct {
	*recoverer
	to *fill.Segment
}

func (c *tailCopy) run(ctx context.Context, plan recovery.Plan) (seal stripe.Seal, err error) {
	from := map[layout.SegmentID]*session.Segment{}
	for _, s := range c.unsealed {
		from[s.ID] = s
	}
	headers, memory := c.place(plan), task.NewSemaphore(c.rt, tailSlots)
	group, groupCtx := task.WithGroup(ctx, c.rt)
	for i, t := range plan.Tail {
		slots := min(max(1, (layout.BlockCount(t.Header.Blocks).Bytes()+slotBytes-1)/slotBytes), tailSlots)
		for range slots {
			_ = memory.Acquire(groupCtx) // checked below
		}
		if groupCtx.Err() != nil {
			break
		}
		group.Go(func() error {
			if err := c.copy(groupCtx, from[t.Segment], t, headers[i]); err != nil {
				return err // which ends groupCtx
			}
			for range slots {
				memory.Release()
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return seal, err
	}
	if err := ctx.Err(); err != nil {
		return seal, errs.Wrap(err, "copy %s", layout.CountText(len(headers), "stripe", "stripes"))
	}
	if err := c.to.Sync(ctx); err != nil {
		return seal, err
	}
	seal = stripe.NewSeal(c.to.ID, c.to.Geometry)
	for _, h := range headers {
		seal.Add(h)
	}
	return seal, nil
}

// place returns the headers of the stripes in the new segment.
func (c *tailCopy) place(plan recovery.Plan) (headers []*stripe.Header) {
	var at layout.ShardOffset
	for _, t := range plan.Tail {
		h := *t.Header
		h.Epoch, h.Segment, h.Geometry, h.Offset, h.CRCs = c.lease.Epoch, c.to.ID, c.to.Geometry, at, nil
		h.Flushed = min(plan.Flushed, h.Seq-1) // a header reports only on earlier stripes
		h.Shape = h.Geometry.ShapeFor(layout.BlockCount(h.Blocks), h.Seq)
		at = h.End()
		headers = append(headers, &h)
	}
	return headers
}

// copy reads one stripe and appends it.
func (c *tailCopy) copy(ctx context.Context, from *session.Segment, t recovery.Tail, h *stripe.Header) error {
	payload, err := c.readStripe(ctx, from, t)
	if err != nil {
		return errs.Wrap(err, "read stripe %d from segment %d", h.Seq, t.Segment)
	}
	return c.to.Append(ctx, h, payload)
}
