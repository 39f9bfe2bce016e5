package index

import (
	"encoding/binary"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2"

	"strake/chunkd/store/internal/device"
	"strake/internal/vfs/memfs"
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newIndex(t *testing.T) (*Index, *pebble.DB) {
	dev := device.New()
	fsys := dev.Guard(memfs.New(memfs.Options{}), device.IndexTraffic, nil)
	ok(t, fsys.MkdirAll(device.IndexDir))
	x, err := Open(fsys, dev, &Config{Logger: slog.New(slog.DiscardHandler), OpenFiles: 256, CacheBytes: 8 << 20}, true)
	ok(t, err)
	t.Cleanup(func() { ok(t, x.Close()) })
	return x, x.Db.(PebbleEngine).Db
}

func TestAnIndexThatTookMuchStillCachesWhatIsRead(t *testing.T) {
	x, db := newIndex(t)
	key := func(n int) []byte { return binary.BigEndian.AppendUint32([]byte("x"), uint32(n)) }
	const value = 16 << 10
	for n := range 4 * memTableBytes / value { // memtables grow to their full size
		b := x.NewBatch()
		ok(t, b.Set(key(n), make([]byte, value), nil))
		ok(t, x.Commit(b))
	}
	ok(t, db.Compact(t.Context(), []byte("x"), []byte("y"), false))
	var read uint64
	for range 2 {
		before := x.dev.Read.Load()
		for n := range 64 {
			_, _, err := x.Get(key(n))
			ok(t, err)
		}
		read = x.dev.Read.Load() - before
	}
	if read > 0 {
		t.Errorf("the same records again took %d bytes from the device", read)
	}
}

// The compaction scheduler has no timer (see openPebble), so flushes must start compactions.
func TestAnIndexIsCompactedUnasked(t *testing.T) {
	x, db := newIndex(t)
	for range 100 { // Pebble stops writes at 12 overlapping tables until they are compacted
		b := x.NewBatch()
		ok(t, b.Set([]byte("x"), nil, nil))
		ok(t, x.Commit(b))
		ok(t, db.Flush())
	}
	if m := db.Metrics(); m.Compact.Count == 0 {
		t.Errorf("no compaction:\n%v", m)
	}
}
