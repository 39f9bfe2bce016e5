package filesystems

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"strake/files"
	"strake/files/acl"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

func (p *peer) inodeOf(path string) uint64 {
	p.w.t.Helper()
	a, err := p.Stat(p.w.ctx, path, false)
	must(p.w.t, err)
	return uint64(a.Inode)
}

func (p *peer) limitDirectory(path string, bytes uint64) error {
	return p.FS.SetDirectoryQuota(p.w.ctx, &filespb.SetDirectoryQuota{Inode: p.inodeOf(path), Bytes: &bytes})
}

func TestADirectorysQuotaBoundsAllItsWritersAndNoOthers(t *testing.T) {
	inSmallWorld(t, 64*mib, func(w *world) {
		root, other := w.node(), w.node().as(ada)
		must(w.t, root.Mkdir(w.ctx, "team", 0o777))
		must(w.t, root.Mkdir(w.ctx, "team/data", 0o777))
		root.save("team/data/old", pattern(1, mib))
		early := other.open("team/data/early", create)
		other.write(early, pattern(2, mib), 0)
		must(w.t, root.limitDirectory("team", 4*mib))
		w.crashNameServer() // before the walk has begun
		time.Sleep(15 * time.Second)

		if got := other.fill(early, 300*time.Millisecond, syscall.EDQUOT); got != 2*mib {
			w.t.Errorf("%d bytes were accepted for a file that was open before the quota", got)
		}
		must(w.t, early.Close(w.ctx))
		fails(w.t, root.trySave("team/root's", []byte("x")), syscall.EDQUOT)
		other.save("outside", pattern(3, 8*mib))
		fails(w.t, other.Rename(w.ctx, "outside", "team/inside"), syscall.EXDEV)

		must(w.t, root.Remove(w.ctx, "team/data/old"))
		b, err := other.FS.DirectoryBalance(w.ctx, files.Inode(other.inodeOf("team/data")))
		if err != nil || b.GetUsedBytes() != 3*mib || b.GetNames() != 3 || b.GetLimitBytes() != 4*mib {
			w.t.Errorf("the balance is %v, %v", b, err)
		}
		other.save("team/new", pattern(4, mib))
		w.check()
	})
}

// outdated is a files.Cell whose node names no features, like one of release 0.6.0.
type outdated struct{ files.Cell }

func (o outdated) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	r.Features = 0
	return o.Cell.Call(ctx, address, r)
}

func TestANodeWithoutACLsAndTheFirstACLExcludeEachOther(t *testing.T) {
	inSmallWorld(t, 64*mib, func(w *world) {
		open := func() (*node.FS, error) {
			return node.Open(w.ctx, node.Config{RT: task.Real, Log: quiet, Cell: outdated{w.Dial().Internal().Files()}, Name: layout.VolumeName{Volume: "fs"}, Owner: "the old node"})
		}
		p, idle := w.node(), w.node()
		must(w.t, p.Mkdir(w.ctx, "team", 0o777))
		setDefaultACL := func(list acl.ACL) error {
			_, err := p.FS.SetACL(w.ctx, &filespb.SetAttr{Inode: p.inodeOf("team"), DefaultAcl: []byte(list)})
			return err
		}
		list := acl.New(acl.Entry{Tag: acl.Owner}, acl.Entry{Tag: acl.OwningGroup}, acl.Entry{Tag: acl.Others})

		old, err := open()
		must(w.t, err)
		fails(w.t, setDefaultACL(list), syscall.EOPNOTSUPP)
		w.crashNameServer()
		if err := p.limitDirectory("team", mib); !strings.Contains(fmt.Sprint(err), `"the old node"`) {
			w.t.Fatalf("the first quota gives %v", err)
		}
		must(w.t, old.Close(w.ctx))

		w.crashNameServer() // The new name server has yet to hear from the idle node.
		must(w.t, setDefaultACL(list))
		if _, err := open(); errs.KindOf(err) != errs.Version || !strings.Contains(err.Error(), "has ACLs") {
			w.t.Fatalf("an old node that comes later gets %v", err)
		}
		idle.save("file", nil)

		must(w.t, setDefaultACL(""))
		old, err = open()
		must(w.t, err)
		must(w.t, old.Close(w.ctx))
	})
}
