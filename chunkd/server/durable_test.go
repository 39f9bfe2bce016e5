package server

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
)

// TestDurableAppendSurvivesAPowerCut: no Sync follows it, and the disk keeps nothing that
// was not synced. It is a device's first append, so its way does not depend on how long
// others took: the connection's own goroutine, or the append queue for a device that counts as slow.
func TestDurableAppendSurvivesAPowerCut(t *testing.T) {
	for _, slow := range []bool{false, true} {
		for _, n := range []int{4096, 128 << 10} { // through the store's log, and past it
			t.Run(fmt.Sprintf("slow=%v/bytes=%d", slow, n), func(t *testing.T) {
				mem := memfs.New(memfs.Options{})
				s := openStore(t, mem)
				shard(t, s, ref(9, 0), 4<<20)
				c := start(t, Limits{}, s)
				if slow {
					c.devices.all[0].writes.observe(1, time.Minute)
				}
				meta, payload := unit(ref(9, 0), 1, 0, n)
				c.connect(t).refused(errs.OK, frame.Request{Kind: frame.Append, Epoch: 1, Flags: frame.Durable}, meta, payload)

				p := start(t, Limits{}, afterPowerCut(t, mem)).connect(t)
				rep, _, got := p.call(frame.Request{Kind: frame.Read}, readMeta(ref(9, 0), frame.ReadRange{Length: uint32(n)}), nil)
				if rep.Status != errs.OK || !bytes.Equal(got, payload) {
					t.Errorf("after the cut: %v, %d bytes, equal %v", rep.Status, len(got), bytes.Equal(got, payload))
				}
			})
		}
	}
}

// afterPowerCut opens a store on what was synced of a disk.
func afterPowerCut(t *testing.T, mem *memfs.FS) *store.Store {
	t.Helper()
	s, err := store.Open(mem.CrashClone(nil, 0), format.Superblock{}, store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close store: %v", err)
		}
	})
	return s
}
