package dataset

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"strake/client"
	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

const (
	blockSize = 4096
	// A volume grows by an eighth, within these bounds.
	minGrowth = 1 << 20
	maxGrowth = 1 << 30
)

// target is the volume that an import writes. Only update is safe for concurrent use.
type target struct {
	cell       *client.Cell
	vol        *client.Volume
	overcommit bool
	created    bool // this import created the volume, and nothing else has written to it

	trailer   index.Trailer
	trailerAt int64
	// oldEnd is where the data that preceded this import ends. Beyond it, bytes that the
	// import has not written are zeros.
	oldEnd  int64
	written atomic.Int64
}

// openTarget opens a volume for writing, and creates it if necessary.
func openTarget(ctx context.Context, cell *client.Cell, volume string, o *ImportOptions) (*target, error) {
	open := client.OpenOptions{Write: true, Force: o.Force, Class: o.Class}
	vol, err := cell.Open(ctx, volume, open)
	created := false
	if errors.Is(err, errs.NotFound) {
		_, err = cell.CreateVolume(ctx, volume, client.VolumeOptions{Size: minGrowth, K: o.K, M: o.M, Tier: o.Tier, Overcommit: o.Overcommit})
		created = err == nil
		if created || errors.Is(err, errs.AlreadyExists) {
			vol, err = cell.Open(ctx, volume, open)
		}
	}
	if err != nil {
		return nil, err
	}
	return &target{cell: cell, vol: vol, overcommit: o.Overcommit, created: created}, nil
}

// inspect loads the trailer, and fails if the volume holds anything but a dataset. The
// trailer is the last block with data, which after a resize is not the last block.
func (t *target) inspect(ctx context.Context) error {
	var end, previousEnd int64
	for e, err := range t.vol.Extents(ctx, 0, t.vol.Size()) {
		if err != nil {
			return err
		}
		previousEnd, end = end, e.Offset+e.Length
		if e.Length > index.TrailerSize {
			previousEnd = end - index.TrailerSize
		}
	}
	if end == 0 {
		t.trailer, t.trailerAt = index.Trailer{State: index.Copying}, t.vol.Size()-index.TrailerSize
		return nil
	}
	t.created = false
	t.trailerAt, t.oldEnd = end-index.TrailerSize, previousEnd
	trailer, found, err := readTrailer(ctx, t.vol, t.trailerAt)
	if err != nil {
		return err
	}
	if !found {
		return t.errForeign("holds data that is not a dataset")
	}
	t.trailer = trailer
	if trailer.State == index.Complete {
		return t.checkUnmodified(ctx)
	}
	return nil
}

// checkUnmodified fails if something else has written to the volume since its last import.
// If that import's tag is gone, it can check only the first block.
func (t *target) checkUnmodified(ctx context.Context) error {
	modified := t.errForeign("was modified after the import of @" + t.trailer.TagName())
	sum, err := t.firstBlock(ctx)
	if err != nil {
		return err
	}
	if sum != t.trailer.FirstBlock {
		return modified
	}
	volume, _, _ := strings.Cut(t.vol.Name(), "@")
	err = t.cell.Diff(ctx, volume+"@"+t.trailer.TagName(), t.vol.Name(), func(_, _ int64) error { return modified })
	if errors.Is(err, errs.NotFound) {
		return nil
	}
	return err
}

func (t *target) firstBlock(ctx context.Context) (uint32, error) {
	p := make([]byte, blockSize)
	err := readAt(ctx, t.vol, p, 0)
	return index.Checksum(p), err
}

func (t *target) errForeign(why string) error {
	return errs.New(errs.Conflict, "", "the volume %s %s", t.vol.Name(), why).
		WithHint("import under another name; or, to discard that data, use `strake snapshot rollback` or `strake volume rm`")
}

// save writes the trailer to the volume's last block. A crash keeps a prefix of the
// writes, so the trailer never outlives the completed writes that it describes.
func (t *target) save(ctx context.Context) error {
	last := t.vol.Size() - index.TrailerSize
	if _, err := t.vol.WriteAtContext(ctx, t.trailer.Encode(), last); err != nil || t.trailerAt == last {
		return err
	}
	old := t.trailerAt
	t.trailerAt = last
	return t.vol.Discard(ctx, old, index.TrailerSize)
}

// reserve grows the volume until the bytes before end lie before the trailer.
func (t *target) reserve(ctx context.Context, end int64) error {
	if end <= t.trailerAt {
		return nil
	}
	need := roundToBlock(end) + index.TrailerSize
	resize := client.ResizeOptions{Size: need + roundToBlock(min(max(need/8, minGrowth), maxGrowth)), Overcommit: t.overcommit}
	if _, err := t.cell.ResizeVolumeWith(ctx, t.vol.Name(), resize); err != nil {
		resize.Size = need // the cell may still have room for the minimum
		if _, err := t.cell.ResizeVolumeWith(ctx, t.vol.Name(), resize); err != nil {
			return err
		}
	}
	if err := t.vol.Refresh(ctx); err != nil {
		return err
	}
	return t.save(ctx)
}

func roundToBlock(n int64) int64 { return (n + blockSize - 1) &^ (blockSize - 1) }

// update makes the volume hold want at offset. It writes only the blocks that differ, and
// stores zeros as holes. scratch must be as long as want.
func (t *target) update(ctx context.Context, offset int64, want, scratch []byte) error {
	old := scratch[:min(int64(len(want)), max(t.oldEnd-offset, 0))]
	if len(old) > 0 {
		if err := readAt(ctx, t.vol, old, offset); err != nil {
			return err
		}
	}
	var pending []*client.Completion
	for from := 0; from < len(want); {
		action, to := compareBlock(offset, from, want, old)
		for to < len(want) {
			next, end := compareBlock(offset, to, want, old)
			if next != action {
				break
			}
			to = end
		}
		switch action {
		case store:
			pending = append(pending, t.vol.WriteAsync(want[from:to], offset+int64(from)))
			t.written.Add(int64(to - from))
		case erase:
			if err := t.vol.WriteZeroes(ctx, offset+int64(from), int64(to-from)); err != nil {
				return err
			}
		}
		from = to
	}
	for _, write := range pending {
		if err := write.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// blockAction is what update does with a block.
type blockAction int

const (
	keep blockAction = iota
	store
	erase
)

// compareBlock compares from position from to the end of its volume block. want and old
// start at offset, and old counts as zeros beyond its end, which is on a block boundary.
func compareBlock(offset int64, from int, want, old []byte) (_ blockAction, to int) {
	to = min(len(want), from+blockSize-int((offset+int64(from))%blockSize))
	zero := isZero(want[from:to])
	switch {
	case from >= len(old) && zero, from < len(old) && bytes.Equal(want[from:to], old[from:to]):
		return keep, to
	case zero:
		return erase, to
	}
	return store, to
}

func isZero(p []byte) bool { return len(p) == 0 || p[0] == 0 && bytes.Equal(p[1:], p[:len(p)-1]) }
