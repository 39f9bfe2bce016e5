package filetree

import (
	"cmp"
	"context"
	"slices"

	"strake/client/internal/pipeline"
	"strake/files"
	"strake/files/node"
	"strake/proto/filespb"
)

// This file implements how an Updater edits the data of a paired file: a local file that it has matched
// with a file in the archive, called its source (see Updater).

// change is a piece that may need to be written.
type change struct {
	piece
	isZero  bool // It has become a hole.
	compare bool // The file may already have this data, so compare before writing.
}

// isUnchanged reports whether a local file is known to have its source's data.
func (u *Updater) isUnchanged(source *filespb.Attr) bool {
	if u.Base == nil {
		return false
	}
	old := getAttr(u.Base, source.Inode).Attr
	return old.GetVersion() == source.Version && old.GetSize() == source.Size
}

// keptBytes returns the length to which a local file is shortened. If the source ends in a hole, that range
// is cut off too.
func (u *Updater) keptBytes(local *filespb.Attr) uint64 {
	source := getAttr(u.From, u.sourceOf[local.Inode]).Attr
	if u.isUnchanged(source) {
		return local.Size
	}
	var end uint64
	if list := extents(u.From, source); len(list) > 0 {
		end = (list[len(list)-1].Block + list[len(list)-1].Count) * files.BlockSize
	}
	return min(local.Size, source.Size, end)
}

func (u *Updater) shorten(ctx context.Context, local *filespb.Attr) error {
	h, err := u.To.Open(ctx, files.Inode(local.Inode), true)
	if err != nil {
		return err
	}
	return cmp.Or(h.Truncate(ctx, u.keptBytes(local)), h.Close(ctx))
}

// changes returns the changes that a file needs after it has been shortened. An address is never rewritten
// with different data, so extents that are also in the base are unchanged.
func (u *Updater) changes(source, local *filespb.Attr) (list []change) {
	kept, wanted := u.keptBytes(local), extents(u.From, source)
	fresh, present := wanted, extents(u.local, local)
	if u.Base != nil {
		present = extents(u.Base, source)
		intact := kept / files.BlockSize
		if kept == source.Size && kept == local.Size {
			intact = files.Blocks(kept)
		}
		fresh = without(wanted, below(present, intact), isSameData)
	}
	for _, part := range piecesOf(fresh, source.Size) {
		list = append(list, change{piece: part, compare: u.Base == nil && part.off < kept})
	}
	slices.SortFunc(list, func(a, b change) int {
		return cmp.Or(cmp.Compare(a.volume, b.volume), cmp.Compare(a.address, b.address))
	})
	for _, part := range piecesOf(without(present, wanted, func(_, _ *filespb.Extent) bool { return true }), kept) {
		list = append(list, change{piece: part, isZero: true})
	}
	return list
}

// isSameData reports whether two extents map the blocks that they share to the same addresses.
func isSameData(a, b *filespb.Extent) bool {
	return a.Volume == b.Volume && a.Address-a.Block == b.Address-b.Block
}

func clip(e *filespb.Extent, from, to uint64) *filespb.Extent {
	return &filespb.Extent{Block: from, Count: to - from, Volume: e.Volume, Address: e.Address + from - e.Block}
}

// below returns the parts of extents that lie before a block.
func below(list []*filespb.Extent, end uint64) (parts []*filespb.Extent) {
	for _, e := range list {
		if e.Block < end {
			parts = append(parts, clip(e, e.Block, min(e.Block+e.Count, end)))
		}
	}
	return parts
}

// without returns the parts of extents that no other extent covers. Both lists are in order.
func without(list, others []*filespb.Extent, covers func(e, other *filespb.Extent) bool) (parts []*filespb.Extent) {
	for _, e := range list {
		at, end := e.Block, e.Block+e.Count
		for len(others) > 0 && others[0].Block+others[0].Count <= at {
			others = others[1:]
		}
		for _, other := range others {
			if other.Block >= end {
				break
			}
			if !covers(e, other) {
				continue
			}
			if other.Block > at {
				parts = append(parts, clip(e, at, other.Block))
			}
			at = other.Block + other.Count
		}
		if at < end {
			parts = append(parts, clip(e, at, end))
		}
	}
	return parts
}

// batches groups changes into jobs.
func batches(list []change) (jobs [][]change) {
	var bytes uint64
	for _, c := range list {
		if len(jobs) == 0 || bytes+c.n > pieceBytes {
			jobs, bytes = append(jobs, nil), 0
		}
		jobs[len(jobs)-1] = append(jobs[len(jobs)-1], c)
		bytes += c.n
	}
	return jobs
}

// edit starts the jobs of a paired file, or adds it to the group. If an edit fits in one job, that job also
// commits it, so that many files are committed at once.
func (u *Updater) edit(ctx context.Context, p *pipeline.Pipeline, it item, local *filespb.Attr) error {
	if u.isUnchanged(it.attr) {
		return nil
	}
	changes := u.changes(it.attr, local)
	if isSmall(changes) {
		return u.addToGroup(ctx, smallEdit{item: it, inode: files.Inode(local.Inode), changes: changes})
	}
	jobs := batches(changes)
	open := func(ctx context.Context) (*node.Handle, error) { return u.To.Open(ctx, files.Inode(local.Inode), true) }
	finish := func(ctx context.Context, h *node.Handle) error {
		return cmp.Or(h.Truncate(ctx, it.attr.Size), h.Close(ctx))
	}
	if len(jobs) <= 1 {
		return p.Go(func(ctx context.Context, buf []byte) error {
			h, err := open(ctx)
			if err == nil {
				err = cmp.Or(u.apply(ctx, h, slices.Concat(jobs...), buf), finish(ctx, h))
			}
			return it.wrap(err)
		}, nil)
	}
	h, err := open(ctx)
	for i := 0; err == nil && i < len(jobs); i++ {
		err = p.Go(func(ctx context.Context, buf []byte) error { return it.wrap(u.apply(ctx, h, jobs[i], buf)) }, nil)
	}
	if err != nil {
		return err // Closing the node ends the handle.
	}
	return p.Then(func() error { return it.wrap(finish(ctx, h)) })
}

func (u *Updater) apply(ctx context.Context, h *node.Handle, list []change, buf []byte) (err error) {
	for _, c := range list {
		parts := []piece{c.piece}
		if c.compare {
			parts, err = u.differing(ctx, h, c.piece, buf)
		}
		for i := 0; err == nil && i < len(parts); i++ {
			if c.isZero {
				clear(buf[:parts[i].n])
			} else {
				err = u.read(ctx, parts[i], buf)
			}
			if err == nil {
				_, err = h.WriteAt(ctx, buf[:parts[i].n], parts[i].off)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// differing reads a piece of the local file, and returns the parts that differ from the source.
func (u *Updater) differing(ctx context.Context, h *node.Handle, part piece, buf []byte) (list []piece, _ error) {
	blocks := buf[:files.Blocks(part.n)*files.BlockSize]
	n, err := h.ReadAt(ctx, blocks[:part.n], part.off)
	if err != nil {
		return nil, err
	}
	clear(blocks[n:])
	for at := uint64(0); at < part.n; at += files.BlockSize {
		same, err := u.Matches(ctx, part.volume, blocks[at:][:files.BlockSize], int64(part.address+at))
		switch length, last := min(files.BlockSize, part.n-at), len(list)-1; {
		case err != nil:
			return nil, err
		case same:
		case last >= 0 && list[last].off+list[last].n == part.off+at:
			list[last].n += length
		default:
			list = append(list, piece{part.volume, part.off + at, part.address + at, length})
		}
	}
	return list, nil
}
