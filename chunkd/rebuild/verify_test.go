package rebuild

import (
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/shardtest"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs/memfs"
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
	for name, betray := range map[string]func(*memfs.FS, string) error{
		"lost":        func(m *memfs.FS, path string) error { return m.LoseNextWrite(path) },
		"misdirected": func(m *memfs.FS, path string) error { return m.MisdirectNextWrite(path, 2*layout.BlockSize) },
	} {
		t.Run(name, func(t *testing.T) {
			r := shardtest.New(t)
			r.Must(r.Stores[0].Delete(r.Ref(0, 1)))
			w := workFor(r)
			w.Device.Store = treacherous{r.Stores[0], func() { r.Must(betray(r.Disks[0], "shards/"+format.ShardFileName(r.Ref(0, 2).ShardKey, 2))) }}
			request := r.Request(0, 2, 1, 2)
			if got := errs.Kind(w.Rebuild(t.Context(), request).Result.Kind); got != errs.Corrupt {
				t.Errorf("a shard with wrong bytes: answered %v, want %v", got, errs.Corrupt)
			}
			if st, err := r.Stores[0].Stat(r.Ref(0, 2)); err == nil && st.State == store.StateFinalized {
				t.Error("it is finalized")
			}
			if kind := rebuildShard0(r, 2); kind != errs.OK || !r.ReadsBack(2) {
				t.Errorf("made again: %v, it reads back: %v", kind, r.ReadsBack(2))
			}
		})
	}
}

// TestAShardThatCannotListItselfIsRepairedInItsPlace: its store found no file when it was opened.
func TestAShardThatCannotListItselfIsRepairedInItsPlace(t *testing.T) {
	r := shardtest.New(t)
	r.Must(r.Stores[0].Close())
	r.Must(r.Disks[0].Remove("shards/" + format.ShardFileName(r.Ref(0, 1).ShardKey, 1)))
	var err error
	r.Stores[0], err = store.Open(r.Disks[0], format.Superblock{}, store.Options{LogBytes: 1 << 20})
	r.Must(err)
	request := r.Request(0, 1, 1, 2)
	request.InPlace = true
	if got := workFor(r).Rebuild(t.Context(), request).Result; got.Kind != 0 || !r.ReadsBack(1) {
		t.Fatalf("the repair: %q; it reads back: %v", got.Message, r.ReadsBack(1))
	}
	_, err = sealOfList(r.Stores[0], r.Ref(0, 1))
	r.Must(err)
	r.Must(r.Stores[0].Check())
}

// TestASourceThatSaysItIsCorruptIsReported: else it counts as sound until the next scrub, and
// its segment as safer than it is.
func TestASourceThatSaysItIsCorruptIsReported(t *testing.T) {
	r := shardtest.New(t)
	r.Must(r.Stores[0].Delete(r.Ref(0, 1)))
	r.Must(r.Stores[1].Close())
	r.Must(r.Disks[1].Remove("shards/" + format.ShardFileName(r.Ref(1, 1).ShardKey, 1)))
	var err error
	r.Stores[1], err = store.Open(r.Disks[1], format.Superblock{}, store.Options{LogBytes: 1 << 20})
	r.Must(err)
	got := workFor(r).Rebuild(t.Context(), r.Request(0, 2, 1, 2))
	if len(got.Bad) != 1 || got.Bad[0].Shard != 1 {
		t.Errorf("the rebuild: %q; it reports %v, want shard 1", got.Result.Message, got.Bad)
	}
}
