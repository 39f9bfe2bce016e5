package openfile_test

import (
	"bytes"
	"errors"
	"slices"
	"syscall"
	"testing"

	"strake/files"
	"strake/files/filestest"
	"strake/internal/errs"
)

func blockOf(letter byte) []byte { return bytes.Repeat([]byte{letter}, files.BlockSize) }

func TestFilesTakeTheirPartsOfStagedData(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := t.Context(), openNode(t, cell)
		replaced := create(t, fs, "replaced", string(slices.Concat(blockOf('a'), blockOf('b'))))
		grown := create(t, fs, "grown", "head")
		staged, err := fs.Stage(ctx, slices.Concat(blockOf('x'), resized([]byte("tail"), files.BlockSize)))
		must(t, err)
		for _, bad := range [][3]uint64{{1, files.BlockSize, 0}, {0, files.BlockSize, 1}, {0, 4, 0}, {0, 0, 0}, {0, 3 * files.BlockSize, 0}} {
			if err := replaced.WriteStaged(ctx, staged, bad[0], bad[1], bad[2]); err != syscall.EINVAL {
				t.Errorf("from, n and off %v: got %v, want EINVAL", bad, err)
			}
		}
		must(t, replaced.WriteStaged(ctx, staged, 0, files.BlockSize, 0))
		must(t, grown.WriteStaged(ctx, staged, files.BlockSize, 4, 2*files.BlockSize))
		staged.Release()
		must(t, errors.Join(replaced.Close(ctx), grown.Close(ctx)))

		cell.Fence(filestest.DataVolume(1)) // That loses all that is not flushed.
		other := openNode(t, cell)
		sees(t, other, "replaced", slices.Concat(blockOf('x'), blockOf('b')))
		sees(t, other, "grown", append(resized([]byte("head"), 2*files.BlockSize), "tail"...))
	})
}

func TestStagedDataThatWasLostIsRefused(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := t.Context(), openNode(t, cell)
		h := create(t, fs, "f", "old")
		must(t, h.Sync(ctx))
		staged, err := fs.Stage(ctx, blockOf('x'))
		must(t, err)
		defer staged.Release()
		cell.Fence(filestest.DataVolume(1))
		if err := h.WriteStaged(ctx, staged, 0, files.BlockSize, 0); !errors.Is(err, errs.LeaseLost) {
			t.Errorf("got %v, want a lost lease", err)
		}
		must(t, h.Close(ctx))
		sees(t, openNode(t, cell), "f", []byte("old"))
	})
}
