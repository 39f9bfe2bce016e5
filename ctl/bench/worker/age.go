package worker

import (
	"context"
	"errors"

	"strake/ctl/bench/cases"
	"strake/internal/layout"
)

// ageDepth is the queue depth of the writes that age a volume.
const ageDepth = 32

// age fragments a volume: it writes as many bytes as the working set has, in single blocks at
// random offsets. The content does not change, so reads verify it as before.
func age(ctx context.Context, j Job) error {
	j.Case = cases.Case{Block: layout.BlockSize, Depth: ageDepth, Write: true, Random: true}
	l, err := newLoad(ctx, j)
	if err != nil {
		return err
	}
	return errors.Join(l.slot(nil, 0).overwrite(ctx, j.Size/layout.BlockSize), l.close(ctx))
}
