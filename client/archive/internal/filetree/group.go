package filetree

import (
	"cmp"
	"context"

	"strake/client/internal/pipeline"
	"strake/files"
	"strake/files/node"
)

// This file groups the small edits of many files into one write of the data volume. A chunk server stores small writes
// twice, first in its append log and then in the shard, and their stripes have more parity than full ones.

const (
	// maxSmallEdit is the most bytes of an edit that joins a group.
	maxSmallEdit = 512 << 10
	// A group is written once it has groupBytes, or groupFiles.
	groupBytes = workers * maxSmallEdit
	groupFiles = 4096
)

// group holds the edits that wait to be written together.
type group struct {
	edits []smallEdit
	bytes uint64 // total size of the edits, with each change padded to whole blocks
}

// smallEdit holds all changes to one file.
type smallEdit struct {
	item
	inode   files.Inode // the local inode
	changes []change
	start   uint64 // the offset of its first change in the group's data
}

// paddedBytes returns the length of a piece in whole blocks.
func (p piece) paddedBytes() uint64 { return files.Blocks(p.n) * files.BlockSize }

// isSmall reports whether changes can join a group: they have few bytes, and all of those come from the archive.
func isSmall(changes []change) bool {
	var bytes uint64
	for _, c := range changes {
		if c.compare || c.isZero {
			return false
		}
		bytes += c.paddedBytes()
	}
	return bytes <= maxSmallEdit
}

// addToGroup adds an edit, and writes the group if that fills it.
func (u *Updater) addToGroup(ctx context.Context, e smallEdit) error {
	g := &u.group
	e.start = g.bytes
	g.edits = append(g.edits, e)
	for _, c := range e.changes {
		g.bytes += c.paddedBytes()
	}
	if g.bytes < groupBytes && len(g.edits) < groupFiles {
		return nil
	}
	return u.writeGroup(ctx)
}

// writeGroup downloads the group's data, writes it at once, and commits the files. It leaves the group empty.
func (u *Updater) writeGroup(ctx context.Context) error {
	edits, data := u.group.edits, make([]byte, u.group.bytes)
	u.group = group{}
	err := forEachEdit(ctx, workers, edits, func(ctx context.Context, e smallEdit) error { return u.download(ctx, e, data) })
	if err != nil {
		return err
	}
	staged, err := u.To.Stage(ctx, data)
	if err != nil {
		return err
	}
	defer staged.Release()
	// The more commits are in flight, the more of them share a block of the name server's log.
	return forEachEdit(ctx, files.Slots, edits, func(ctx context.Context, e smallEdit) error { return u.commit(ctx, e, staged) })
}

func forEachEdit(ctx context.Context, depth int, edits []smallEdit, do func(context.Context, smallEdit) error) error {
	return pipeline.Run(ctx, depth, 0, func(p *pipeline.Pipeline) error {
		for _, e := range edits {
			if err := p.Go(func(ctx context.Context, _ []byte) error { return e.wrap(do(ctx, e)) }, nil); err != nil {
				return err
			}
		}
		return nil
	})
}

// download fills an edit's part of the group's data.
func (u *Updater) download(ctx context.Context, e smallEdit, data []byte) error {
	at := e.start
	for _, c := range e.changes {
		if err := u.read(ctx, c.piece, data[at:]); err != nil {
			return err
		}
		at += c.paddedBytes()
	}
	return nil
}

// commit gives a file its part of the group's data, and its size.
func (u *Updater) commit(ctx context.Context, e smallEdit, staged *node.Staged) error {
	h, err := u.To.Open(ctx, e.inode, true)
	if err != nil {
		return err
	}
	at := e.start
	for _, c := range e.changes {
		if err := h.WriteStaged(ctx, staged, at, c.n, c.off); err != nil {
			return err // Closing the node ends the handle.
		}
		at += c.paddedBytes()
	}
	return cmp.Or(h.Truncate(ctx, e.attr.Size), h.Close(ctx))
}
