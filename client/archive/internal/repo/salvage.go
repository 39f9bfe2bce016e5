package repo

import (
	"context"
	"errors"
	"io"

	"strake/client/archive/internal/format"
	"strake/internal/errs"
)

// SalvageChunk is ReadChunk for a chunk that may be damaged. It zeroes the blocks whose content
// it cannot prove, and returns which those are.
func (r Repo) SalvageChunk(ctx context.Context, layers []format.Layer, buf []byte) (lost [format.ChunkBlocks]bool, _ error) {
	clear(buf)
	for _, l := range layers {
		applied := false
		err := r.readLayer(ctx, l, 0, 0, func(body io.Reader) error {
			object := make([]byte, l.HeaderBytes()+int64(l.Entries)*format.BlockBytes)
			n, _ := io.ReadFull(body, object) // holes make it shorter, and Get notices a broken connection
			// A repeated call must start from the same state, so a layer is applied only with its header.
			entries, damage := format.SalvageHeader(object[:n], l, r.hasher(l))
			applied = entries != nil
			if applied && !applyLayer(entries, object[l.HeaderBytes():n], buf, &lost) {
				return format.Corrupt("a block is missing, or does not match its SHA-256")
			}
			return damage
		})
		if err != nil && !errors.Is(err, errs.Corrupt) {
			return lost, err
		}
		for i := range lost {
			lost[i] = lost[i] || !applied // without its header, a layer may have replaced any block
		}
	}
	for i := range lost {
		if lost[i] {
			clear(buf[i*format.BlockBytes:][:format.BlockBytes])
		}
	}
	return lost, nil
}

// applyLayer copies a layer's blocks into a chunk, and reports whether all were intact.
func applyLayer(entries []format.Entry, data, chunk []byte, lost *[format.ChunkBlocks]bool) (intact bool) {
	intact = true
	for _, e := range entries {
		block := chunk[e.Block*format.BlockBytes:][:format.BlockBytes]
		clear(block)
		if !e.IsHole() {
			data = data[copy(block, data):]
		}
		lost[e.Block] = format.HashBlock(block) != e.Hash
		intact = intact && !lost[e.Block]
	}
	return intact
}
