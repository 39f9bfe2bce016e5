package scrub

import (
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/rebuild"
	"strake/chunkd/shardtest"
	"strake/internal/errs"
	"strake/internal/vfs/memfs"
)

func TestAFindingThatWasNotTakenIsReportedAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dev := rebuild.Device{ID: 1, Store: unreadable(errs.Corrupt), Dir: memfs.New(memfs.Options{Capacity: 1 << 20})}
		life := func(heard *listener, start bool) *deviceScrub {
			sc := startScrubber(Config{Meta: heard, Devices: []rebuild.Device{dev}, Cycle: -1})
			defer sc.Close()
			if start {
				sc.scrubs[0].start(false)
			}
			time.Sleep(10 * reportRetry)
			return sc.scrubs[0]
		}
		life(&listener{deaf: 1000}, true)
		for _, want := range []int{1, 0} {
			heard := &listener{}
			if st := life(heard, false).status(); st.Found != 1 || len(st.Findings) != 1 || !st.Findings[0].Taken || len(heard.said) != want {
				t.Errorf("%v, reported %v; want one finding and %d reports", st, heard.said, want)
			}
		}
		if err := dev.Dir.(*memfs.FS).FlipBit(historyFile, 9, 1); err != nil {
			t.Fatal(err)
		}
		if st := life(&listener{}, false).status(); len(st.Findings) != 0 {
			t.Errorf("from a damaged file: %v", st)
		}
	})
}

// A new leader knows nothing of it, and would finalize the shard as a good one.
func TestAFindingInAnUnsealedShardIsRepeatedUntilItIsFinalized(t *testing.T) {
	r := shardtest.NewOpen(t, 0)
	r.Flip(0, 2)
	s, heard := scrubOf(r, 0, &shardtest.Scheduler{Bytes: 1 << 20})
	s.cycle(t.Context())
	s.resendUnsealed(t.Context(), s.findings[0])
	if len(heard.said) != 2 || !s.findings[0].unsealed {
		t.Fatalf("while it is unsealed: reported %v", heard.said)
	}
	r.Finalize()
	s.resendUnsealed(t.Context(), s.findings[0])
	if len(heard.said) != 3 || s.findings[0].unsealed {
		t.Errorf("once it is finalized: reported %v; still followed: %v", heard.said, s.findings[0].unsealed)
	}
}
