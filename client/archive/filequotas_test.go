package archive_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"strake/client/archive"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/paths"
	"strake/internal/task"
	"strake/proto/filespb"
)

// limitNames sets a user's quota in the file system "runs", or with nil removes it.
func (w *world) limitNames(uid uint32, count *uint64) {
	w.Helper()
	q := &filespb.Quota{Account: &filespb.Account{Kind: filespb.Account_USER, Id: uid}, Names: count}
	request := &filespb.SetQuotasRequest{Command: task.Real.Uint64() | 1, Volume: "runs", Quotas: []*filespb.Quota{q}}
	w.must(second(w.cell.Internal().Files().Meta().SetQuotas(w.Context(), request)))
}

// makesTwoDirectories checks what a user gets for the second of them.
func (w *world) makesTwoDirectories(uid uint32, prefix string, want error) {
	w.Helper()
	time.Sleep(3 * time.Second) // The name server reports meanwhile.
	w.onNode("runs", func(on paths.Walker) {
		var err error
		for i := range 2 {
			_, err = on.FS.Mkdir(w.Context(), files.RootInode, fmt.Sprint(prefix, uid, i), 0o755, uid, 0)
		}
		if err != want {
			w.Errorf("user %d got %v, want %v", uid, err, want)
		}
	})
}

func TestARestoreBringsBackTheQuotasAndTheFilesBeyondThem(t *testing.T) {
	inWorld(t, func(w *world) {
		w.runs()
		w.makesTwoDirectories(7, "before", nil)
		w.limitNames(7, new(uint64(1)))
		w.must(second(w.cell.CreateSnapshots(w.Context(), "runs@2")))
		w.create("runs@2")
		tree := w.tree("runs@2")
		w.newCell(inprocess.Options{})
		w.must(second(w.store.Restore(w.Context(), w.cell, "runs@2", archive.RestoreOptions{})))
		w.wantTree("runs", tree)
		w.makesTwoDirectories(7, "after", syscall.EDQUOT)
	})
}

func TestAPromotedReplicaHasTheQuotasOfItsLastStep(t *testing.T) {
	onTwoSites(t, inprocess.Options{TLS: true}, func(s *sites) {
		s.runs()
		s.limitNames(8, new(uint64(1)))
		s.create("runs@1")
		s.follow()
		s.awaitStep("runs@1")
		s.makesTwoDirectories(7, "before", nil)
		s.limitNames(7, new(uint64(1)))
		s.limitNames(8, nil)
		s.archived("runs@2")
		s.awaitStep("runs@2")
		s.promote("runs")
		s.second.sameTree("runs", s.world, "runs@2")
		s.second.makesTwoDirectories(7, "after", syscall.EDQUOT)
		s.second.makesTwoDirectories(8, "after", nil)
	})
}
