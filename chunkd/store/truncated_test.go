package store

import (
	"testing"

	"strake/chunkd/store/internal/datafile"
	"strake/internal/errs"
	"strake/internal/layout"
)

func TestATruncatedFileIsFoundAndNeverFinalized(t *testing.T) {
	const unit = 4 * layout.BlockSize
	for _, finalized := range []bool{false, true} {
		for _, size := range []int64{0, unit - 1, unit} {
			fsys, ref, a := formatted(t, newMem()), testRef(1), unitOf(1, 5, 1, 0, unit)
			s := opened(t, fsys)
			ok(t, s.Create(testSpec(1)))
			ok(t, s.Append(a))
			synced(t, s, 1)
			if finalized {
				ok(t, s.Finalize(ref, 1, sealOf(a)))
			}
			ok(t, s.Close())
			f, err := fsys.Open(datafile.Name{Key: ref.ShardKey, Generation: ref.Generation}.Path())
			ok(t, err)
			ok(t, f.Truncate(size))
			ok(t, f.Close())

			s = opened(t, fsys)
			want := errs.Corrupt
			if size == unit {
				want = errs.OK
			}
			is(t, s.CheckLength(ref), want)
			if !finalized {
				is(t, s.Finalize(ref, 1, sealOf(a)), want)
			}
			ok(t, s.Close())
		}
	}
}
