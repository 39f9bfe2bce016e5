package scrub

import (
	"cmp"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/rebuild"
	"strake/internal/layout"
	"strake/proto/frame"
)

// fromCursor orders shards for a scrub cycle. It treats them as a ring, and starts after the shard that was
// scrubbed last. The ring runs from new segments to old ones, so that newly added segments cannot keep a server
// that restarts often from completing a cycle. Without a cursor it starts at a random shard, so that a device that
// cannot store one does not read the same shards each time.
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

// readCursor returns the shard that was scrubbed last.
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

// writeCursor saves the cursor. It does not sync, because that would add latency to other requests. If a power cut
// loses the update, some shards are scrubbed again.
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
