package journal

import (
	"cmp"
	"context"
	"slices"

	"strake/files"
	"strake/files/kv"
	"strake/internal/errs"
)

// maxEntry is an upper bound on the size of an entry, in bytes.
const maxEntry = 64 << 10

// minReadAhead is the size of the first read of the log, in bytes.
const minReadAhead = 64 << 10

// Reader is the part of a files.Volume that loading needs.
type Reader interface {
	ReadAt(ctx context.Context, p []byte, off int64) error
}

// Read returns the tree on an index volume or its snapshot. Errors: Corrupt, Version, and those of the volume.
func Read(ctx context.Context, v Reader) (*kv.Tree, error) {
	for {
		before, err := readSuperblock(ctx, v)
		if err != nil {
			return nil, err
		}
		_, tree, err := load(ctx, v)
		// The handle of a live volume can move on to a checkpoint that has discarded what was being read.
		if after, afterErr := readSuperblock(ctx, v); afterErr != nil || after == before {
			return tree, cmp.Or(err, afterErr)
		}
	}
}

// Clock returns the clock of the last batch on an index volume or its snapshot. It reads only the log.
func Clock(ctx context.Context, v Reader) (files.Clock, error) {
	super, err := readSuperblock(ctx, v)
	if err != nil {
		return 0, err
	}
	clock := super.clock
	_, err = scan(ctx, v, super.logFrom, func(r record) error {
		clock = r.clock
		return nil
	})
	return clock, err
}

func load(ctx context.Context, v Reader) (j *Journal, tree *kv.Tree, err error) {
	j = &Journal{}
	if j.super, err = readSuperblock(ctx, v); err != nil {
		return nil, nil, err
	}
	if tree, err = readCheckpoint(ctx, v, j.super); err != nil {
		return nil, nil, errs.Wrap(err, "read the index's checkpoint")
	}
	j.end.Position, err = scan(ctx, v, j.super.logFrom, func(r record) error {
		j.end.Clock = r.clock
		j.end.payload += uint64(len(r.payload))
		for s := string(r.payload); s != ""; {
			e, n := kv.Next(s)
			if n == 0 || n > maxEntry || tree.Bytes() > areaBytes {
				return errs.New(errs.Corrupt, "", "the batch at %d is malformed", r.position)
			}
			tree.Apply(e)
			s = s[n:]
		}
		return nil
	})
	return j, tree, errs.Wrap(err, "read the index's log")
}

func readCheckpoint(ctx context.Context, v Reader, super superblock) (*kv.Tree, error) {
	tree, buf := &kv.Tree{}, make([]byte, min(piece, super.length))
	partial := "" // the start of an entry that continues in the next piece
	for at := uint64(0); at < super.length; at += piece {
		buf = buf[:min(piece, super.length-at)]
		if err := v.ReadAt(ctx, buf, areaStart(super.area)+int64(at)); err != nil {
			return nil, err
		}
		var ordered bool
		partial, ordered = tree.Load(partial + string(buf))
		cutOff := partial != "" && at+piece >= super.length
		if !ordered || cutOff || len(partial) > maxEntry {
			return nil, errs.New(errs.Corrupt, "", "it is malformed after %d bytes", tree.Bytes())
		}
	}
	return tree, nil
}

// scan visits the batches from a position on, and returns the position after the last.
func scan(ctx context.Context, v Reader, from uint64, visit func(record) error) (end uint64, err error) {
	var buf []byte // the log from end on
	peek := func(n uint64) ([]byte, error) {
		have := uint64(len(buf))
		if have >= n {
			return buf, nil
		}
		// It reads ahead by as much as it has scanned, so a short log takes one small read, and a long one
		// only a few reads.
		more := max(n-have, min(end-from+minReadAhead, piece))
		buf = slices.Grow(buf, int(more))[:have+more]
		return buf, inRing(end+have, more, func(off int64, skip, n uint64) error { return v.ReadAt(ctx, buf[have+skip:][:n], off) })
	}
	for end = from; ; {
		r, ok, err := readRecord(peek)
		if err != nil || !ok || r.position != end {
			return end, err
		}
		if err := visit(r); err != nil {
			return end, err
		}
		n := padded(uint64(len(r.payload)))
		buf = buf[n:]
		end += n
	}
}
