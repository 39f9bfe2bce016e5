package archive_test

import (
	"cmp"
	"fmt"
	"syscall"
	"testing"
	"time"

	"strake/client/archive"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/acl"
	"strake/files/node"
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

func teamACL(uid uint32) acl.ACL {
	return acl.New(acl.Entry{Tag: acl.Owner, Rights: 7}, acl.Entry{Tag: acl.NamedUser, ID: uid, Rights: 7},
		acl.Entry{Tag: acl.OwningGroup}, acl.Entry{Tag: acl.Mask, Rights: 7}, acl.Entry{Tag: acl.Others})
}

// addTeam adds all that needs the third format to the file system of runs. The directory is over its quota.
func (w *world) addTeam(on paths.Walker) {
	ctx := w.Context()
	w.must(on.Mkdir(ctx, "team", 0o750))
	w.save(on, "team/plain", nil)
	dir, err := on.Stat(ctx, "team", false)
	w.must(cmp.Or(err, second(on.FS.SetACL(ctx, &filespb.SetAttr{Inode: uint64(dir.Inode), DefaultAcl: []byte(teamACL(7))}))))
	w.save(on, "team/inherits", nil)
	w.must(on.FS.SetDirectoryQuota(ctx, &filespb.SetDirectoryQuota{Inode: uint64(dir.Inode), Names: new(uint64(1))}))
}

// teamIsFull checks that the directory of addTeam has its quota, which counts its files.
func (w *world) teamIsFull() {
	w.Helper()
	w.onNode("runs", func(on paths.Walker) {
		if err := on.Mkdir(w.Context(), "team/more", 0o755); err != syscall.EDQUOT {
			w.Errorf("a name beyond a directory's quota gets %v", err)
		}
	})
}

// makesTwoDirectories checks what a user gets for the second of them.
func (w *world) makesTwoDirectories(uid uint32, prefix string, want error) {
	w.Helper()
	time.Sleep(3 * time.Second) // The name server reports meanwhile.
	w.onNode("runs", func(on paths.Walker) {
		var err error
		for i := range 2 {
			_, err = on.FS.Mkdir(w.Context(), files.RootInode, fmt.Sprint(prefix, uid, i), 0o755, node.Creator{UID: uid})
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
		w.teamIsFull()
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
		s.second.teamIsFull()
	})
}
