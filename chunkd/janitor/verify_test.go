package janitor

import (
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
)

// treacherous is a store whose disk loses or misdirects one write of a Fill.
type treacherous struct {
	*store.Store
	betray func()
}

func (s treacherous) Fill(ref frame.ShardRef, units []store.Unit, turns store.Turns) error {
	s.betray()
	return s.Store.Fill(ref, units, turns)
}

// TestAShardIsAnsweredForOnlyWhenItReadsBack: the disk said that all was written.
func TestAShardIsAnsweredForOnlyWhenItReadsBack(t *testing.T) {
	for name, betray := range map[string]func(*vfs.Mem, string) error{
		"lost":        func(m *vfs.Mem, path string) error { return m.LoseNextWrite(path) },
		"misdirected": func(m *vfs.Mem, path string) error { return m.MisdirectNextWrite(path, 2*layout.BlockSize) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRow(t)
			r.must(r.stores[0].Delete(r.ref(0, 1)))
			w := r.work()
			w.Device.Store = treacherous{r.stores[0], func() { r.must(betray(r.disks[0], "shards/"+format.ShardFileName(r.ref(0, 2).ShardKey, 2))) }}
			request := r.request(0, 2, 1, 2)
			if got := errs.Kind(w.Rebuild(t.Context(), request).Result.Kind); got != errs.Corrupt {
				t.Errorf("a shard with wrong bytes: answered %v, want %v", got, errs.Corrupt)
			}
			if st, err := r.stores[0].Stat(r.ref(0, 2)); err == nil && st.State == store.StateFinalized {
				t.Error("it is finalized")
			}
			if kind := r.rebuild(2); kind != errs.OK || !r.reads(2) {
				t.Errorf("made again: %v, it reads back: %v", kind, r.reads(2))
			}
		})
	}
}

// TestAShardThatCannotListItselfIsRepairedInItsPlace: its store found no file when it was opened.
func TestAShardThatCannotListItselfIsRepairedInItsPlace(t *testing.T) {
	r := newRow(t)
	r.must(r.stores[0].Close())
	r.must(r.disks[0].Remove("shards/" + format.ShardFileName(r.ref(0, 1).ShardKey, 1)))
	var err error
	r.stores[0], err = store.Open(r.disks[0], format.Superblock{}, store.Options{LogBytes: 1 << 20})
	r.must(err)
	request := r.request(0, 1, 1, 2)
	request.InPlace = true
	if got := r.work().Rebuild(t.Context(), request).Result; got.Kind != 0 || !r.reads(1) {
		t.Fatalf("the repair: %q; it reads back: %v", got.Message, r.reads(1))
	}
	_, err = sumUp(r.stores[0], r.ref(0, 1))
	r.must(err)
	r.must(r.stores[0].Check())
}

// TestASourceThatSaysItIsCorruptIsReported: else it counts as sound until the next scrub, and
// its segment as safer than it is.
func TestASourceThatSaysItIsCorruptIsReported(t *testing.T) {
	r := newRow(t)
	r.must(r.stores[0].Delete(r.ref(0, 1)))
	r.must(r.stores[1].Close())
	r.must(r.disks[1].Remove("shards/" + format.ShardFileName(r.ref(1, 1).ShardKey, 1)))
	var err error
	r.stores[1], err = store.Open(r.disks[1], format.Superblock{}, store.Options{LogBytes: 1 << 20})
	r.must(err)
	got := r.work().Rebuild(t.Context(), r.request(0, 2, 1, 2))
	if len(got.Bad) != 1 || got.Bad[0].Shard != 1 {
		t.Errorf("the rebuild: %q; it reports %v, want shard 1", got.Result.Message, got.Bad)
	}
}
