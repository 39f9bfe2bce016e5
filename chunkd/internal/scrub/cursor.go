package scrub

import (
	"cmp"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/internal/rebuild"
	"strake/internal/layout"
	"strake/proto/frame"
)

// fromCursor orders shards for a cycle: round a ring, from behind the one that was passed
// last. The ring goes from new segments to old ones, so that those which are added can't
// keep a server that restarts often from getting round. Without a cursor it begins
// anywhere: a device that can't keep one must not read the same shards each time.
func fromCursor(d *rebuild.Device, list []frame.ShardRef) []frame.ShardRef {
	slices.SortFunc(list, func(a, b frame.ShardRef) int { return newestFirst(a.ShardKey, b.ShardKey) })
	from := rand.IntN(max(1, len(list)))
	if last, err := readCursor(d); err == nil {
		from = max(0, slices.IndexFunc(list, func(r frame.ShardRef) bool { return newestFirst(r.ShardKey, last) > 0 }))
	}
	return slices.Concat(list[from:], list[:from])
}

func newestFirst(a, b layout.ShardKey) int {
	return cmp.Or(cmp.Compare(b.Segment, a.Segment), cmp.Compare(a.Shard, b.Shard))
}

// readCursor reads which shard a scrub passed last.
func readCursor(d *rebuild.Device) (layout.ShardKey, error) {
	if d.Dir == nil {
		return layout.ShardKey{}, fs.ErrNotExist
	}
	f, err := d.Dir.OpenRead(format.CursorFile)
	if err != nil {
		return layout.ShardKey{}, err
	}
	b := make([]byte, format.CursorLen)
	_, err = f.ReadAt(b, 0)
	if err := errors.Join(err, f.Close()); err != nil {
		return layout.ShardKey{}, err
	}
	return format.DecodeCursor(b)
}

// writeCursor writes it, without a sync, which would cost others their latency: what the
// kernel has not written at a power cut is scrubbed once more.
func writeCursor(d *rebuild.Device, k layout.ShardKey) error {
	if d.Dir == nil {
		return nil
	}
	f, err := d.Dir.Open(format.CursorFile)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = d.Dir.Create(format.CursorFile)
	}
	if err != nil {
		return err
	}
	_, err = f.WriteAt(format.AppendCursor(nil, k), 0)
	return errors.Join(err, f.Close())
}
