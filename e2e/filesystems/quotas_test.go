package filesystems

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

const ada, bob, team = 1001, 1002, 2000

func inSmallWorld(t *testing.T, size int64, test func(*world)) {
	inWorld(t, inprocess.Options{Direct: true, Chunkds: 3}, client.FileSystemOptions{Size: size}, test)
}

// limit sets a quota, and waits until the nodes know it.
func (w *world) limit(kind filespb.Account_Kind, id uint32, bytes, names uint64) {
	w.t.Helper()
	q := &filespb.Quota{Account: &filespb.Account{Kind: kind, Id: id}, Bytes: &bytes, Names: &names}
	_, err := w.admin.Internal().Files().Meta().SetQuotas(w.ctx, &filespb.SetQuotasRequest{Command: task.Real.Uint64() | 1, Volume: "fs", Quotas: []*filespb.Quota{q}})
	must(w.t, err)
	time.Sleep(2 * time.Second)
}

// as returns the same node for a user of the team.
func (p *peer) as(uid uint32) *peer {
	other := *p
	other.User = paths.User{UID: uid, GID: team}
	return &other
}

// fill appends pieces at some interval until that is refused, and returns the bytes that were accepted.
func (p *peer) fill(h *node.Handle, interval time.Duration, want error) (bytes int) {
	for piece := pattern(1, 64<<10); ; time.Sleep(interval) {
		n, err := h.Append(p.w.ctx, piece)
		if err != nil {
			if err != want {
				p.w.t.Errorf("after %d bytes, got %v, want %v", bytes, err, want)
			}
			return bytes
		}
		bytes += n
	}
}

func TestAQuotaStopsOnlyItsOwnerAndLosesNoAcceptedByte(t *testing.T) {
	inSmallWorld(t, 64*mib, func(w *world) {
		root := w.node()
		a := root.as(ada)
		w.limit(filespb.Account_DEFAULT, 0, 2*mib, 3)
		h := a.open("big", create)
		if got := a.fill(h, 300*time.Millisecond, syscall.EDQUOT); got != 2*mib {
			w.t.Errorf("%d bytes were accepted", got)
		}
		w.limit(filespb.Account_USER, ada, 2*mib, 3)
		a.write(h, []byte("overwritten"), 0)
		must(w.t, h.Close(w.ctx))
		root.as(bob).save("other", pattern(2, 2*mib))
		root.save("root's", pattern(3, 3*mib))

		w.crashNameServer()
		fails(w.t, w.node().as(ada).trySave("empty", []byte("x")), syscall.EDQUOT)
		must(w.t, a.Mkdir(w.ctx, "third", 0o755))
		fails(w.t, a.Mkdir(w.ctx, "fourth", 0o755), syscall.EDQUOT)
		big, _ := h.Attr()
		_, err := a.FS.Link(w.ctx, big.Inode, files.RootInode, "fourth")
		fails(w.t, err, syscall.EDQUOT)
		w.limit(filespb.Account_USER, ada, mib, 3)
		a.save("big", pattern(4, 2*mib)) // It only replaces what it truncates.
		must(w.t, errors.Join(a.Rename(w.ctx, "big", "old"), a.Remove(w.ctx, "old")))
		a.save("new", pattern(5, mib))
		w.check()
	})
}

func TestNodesThatWriteAtOnceOvershootAGroupsQuotaByTwoSecondsAtMost(t *testing.T) {
	inSmallWorld(t, 64*mib, func(w *world) {
		const nodes, limit, perSecond = 3, 8 * mib, 4 * 64 << 10
		w.limit(filespb.Account_GROUP, team, limit, 0)
		var total atomic.Int64
		var writers sync.WaitGroup
		for i := range uint32(nodes) {
			p := w.node().as(ada + i)
			h := p.open(fmt.Sprint(i), create)
			writers.Go(func() {
				total.Add(int64(p.fill(h, time.Second/4, syscall.EDQUOT)))
				must(w.t, h.Close(w.ctx))
			})
		}
		writers.Wait()
		if got := total.Load(); got < limit || got > limit+(nodes-1)*2*perSecond {
			w.t.Errorf("%d bytes were accepted", got)
		}
	})
}

// withoutQuotas is a files.Cell whose node does not check the quotas, and ignores what replies say of quotas.
type withoutQuotas struct{ files.Cell }

func (c withoutQuotas) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	r.ChecksQuotas = false
	reply, err := c.Cell.Call(ctx, address, r)
	if err == nil {
		reply.HasQuotas, reply.OverQuota = false, false
	}
	return reply, err
}

func TestANodeThatChecksNoQuotasIsRefusedOnlyNewNamesAndWriteLeases(t *testing.T) {
	inSmallWorld(t, 64*mib, func(w *world) {
		old := w.nodeOf(layout.VolumeName{Volume: "fs"}, func(cell files.Cell) files.Cell { return withoutQuotas{cell} }).as(ada)
		w.limit(filespb.Account_USER, ada, mib, 0)
		old.save("big", pattern(1, 2*mib))
		time.Sleep(time.Second) // A heartbeat releases the lease.
		fails(w.t, old.trySave("new", nil), syscall.ENOSPC)
		h := old.open("big", os.O_WRONLY)
		_, err := h.Append(w.ctx, []byte("x"))
		fails(w.t, err, syscall.ENOSPC)
		must(w.t, h.Close(w.ctx))
		old.sees("big", pattern(1, 2*mib))
		must(w.t, old.Remove(w.ctx, "big"))
		old.save("new", []byte("x"))
	})
}

func TestARemovedFileThatIsBeingWrittenCountsOnceOnAllNodes(t *testing.T) {
	for refusal, limit := range map[error]uint64{syscall.ENOSPC: 0, syscall.EDQUOT: 4 * mib} {
		t.Run(refusal.Error(), func(t *testing.T) {
			inSmallWorld(t, int64(4*mib+limit), func(w *world) {
				a, b := w.node().as(ada), w.node().as(ada)
				if limit > 0 {
					w.limit(filespb.Account_USER, ada, limit, 0)
				}
				h := a.open("temporary", create)
				a.write(h, pattern(1, mib), 0)
				must(w.t, errors.Join(h.Sync(w.ctx), a.Remove(w.ctx, "temporary")))
				if got := a.fill(h, time.Second, refusal); got != 3*mib {
					w.t.Errorf("%d more bytes were accepted", got)
				}
				time.Sleep(2 * time.Second)
				if used := w.info().UsedBytes; used != 4*mib {
					w.t.Errorf("%d bytes are shown as used", used)
				}
				fails(w.t, b.trySave("other", []byte("x")), refusal)
				must(w.t, h.Close(w.ctx))
				a.save("other", pattern(2, 4*mib))
			})
		})
	}
}

func TestHolesNeedRoomWhenTheyAreFilledOrAllocated(t *testing.T) {
	inSmallWorld(t, 4*mib, func(w *world) {
		a := w.node()
		h := a.open("sparse", create)
		must(w.t, h.Truncate(w.ctx, 100*mib))
		a.write(h, pattern(1, 4*mib-1), 0)
		a.write(h, []byte("x"), 4*mib-1)
		must(w.t, h.CheckRoom(w.ctx, 0, 4*mib))
		fails(w.t, h.CheckRoom(w.ctx, 0, 4*mib+1), syscall.ENOSPC)
		_, err := h.WriteAt(w.ctx, []byte("x"), 50*mib)
		fails(w.t, err, syscall.ENOSPC)
		must(w.t, h.Close(w.ctx))
	})
}

func TestMappedPagesAreAnOverdraftThatStopsAllThatIsNew(t *testing.T) {
	for refusal, limit := range map[error]uint64{syscall.ENOSPC: 0, syscall.EDQUOT: mib} {
		t.Run(refusal.Error(), func(t *testing.T) {
			inSmallWorld(t, int64(mib+4*limit), func(w *world) {
				w.limit(filespb.Account_USER, ada, limit, 0)
				a, array := w.node().as(ada), pattern(1, 3*mib)
				h := a.open("mapped", create)
				must(w.t, h.Truncate(w.ctx, 3*mib))
				must(w.t, h.WriteBack(w.ctx, array, 0))
				fails(w.t, h.Truncate(w.ctx, 4*mib), refusal)
				_, err := h.Append(w.ctx, []byte("x"))
				fails(w.t, err, refusal)
				must(w.t, h.Close(w.ctx))
				w.node().sees("mapped", array)
				fails(w.t, a.trySave("empty", nil), refusal)
				fails(w.t, a.Mkdir(w.ctx, "directory", 0o755), refusal)
				must(w.t, a.Remove(w.ctx, "mapped"))
				a.save("new", array[:mib])
			})
		})
	}
}

func TestARemovedFileCountsOnceUntilItsLastReaderClosesIt(t *testing.T) {
	for refusal, limit := range map[error]uint64{syscall.ENOSPC: 0, syscall.EDQUOT: 4 * mib} {
		t.Run(refusal.Error(), func(t *testing.T) {
			inSmallWorld(t, int64(4*mib+limit), func(w *world) {
				w.limit(filespb.Account_USER, ada, limit, 0)
				a, b := w.node().as(ada), w.node().as(ada)
				a.save("held", pattern(1, 3*mib))
				here, there := a.open("held", os.O_RDONLY), b.open("held", os.O_RDONLY)
				leaves := func(when string, want int) {
					w.t.Helper()
					h := a.open("probe", create)
					if got := a.fill(h, 0, refusal); got != want {
						w.t.Errorf("%s, %d bytes were accepted, want %d", when, got, want)
					}
					must(w.t, errors.Join(h.Close(w.ctx), a.Remove(w.ctx, "probe")))
				}
				must(w.t, a.Remove(w.ctx, "held"))
				leaves("after the removal", mib)
				time.Sleep(3 * time.Second)
				leaves("with readers on two nodes", mib)
				must(w.t, here.Close(w.ctx))
				w.crashNameServer()
				time.Sleep(15 * time.Second)
				leaves("with a reader on another node", mib)
				must(w.t, there.Close(w.ctx))
				time.Sleep(time.Second)
				leaves("after the last close", 4*mib)
			})
		})
	}
}

func TestExtendedAttributesAndLinkTargetsCountAgainstAQuota(t *testing.T) {
	inSmallWorld(t, 4*mib, func(w *world) {
		w.limit(filespb.Account_USER, ada, 10*kib, 0)
		a := w.node().as(ada)
		link := func(name string) error {
			_, err := a.FS.Symlink(w.ctx, files.RootInode, name, strings.Repeat("x", 3*kib), node.Creator{UID: ada, GID: team})
			return err
		}
		dir, err := a.FS.Mkdir(w.ctx, files.RootInode, "d", 0o755, node.Creator{UID: ada, GID: team})
		must(w.t, err)
		set := func(bytes int) error {
			_, err := a.FS.SetXattr(w.ctx, &filespb.SetXattr{Inode: uint64(dir.Inode), Xattr: &filespb.Xattr{Name: []byte("user.a"), Value: make([]byte, bytes)}})
			return err
		}
		must(w.t, errors.Join(link("first"), set(5*kib)))
		w.crashNameServer()
		fails(w.t, link("second"), syscall.EDQUOT)
		fails(w.t, set(8*kib), syscall.EDQUOT)
		fails(w.t, a.trySave("file", []byte("x")), syscall.EDQUOT)
		must(w.t, errors.Join(set(kib), link("second")))
	})
}

func TestQuotasSurviveFailoversAndAMetadataRestore(t *testing.T) {
	inWorld(t, smallCell, client.FileSystemOptions{}, func(w *world) {
		running := w.node().as(ada)
		w.limit(filespb.Account_USER, ada, 2*mib, 2)
		running.save("first", pattern(1, mib))
		applies := func(after string) {
			w.t.Helper()
			for _, p := range []*peer{running, w.node().as(ada)} {
				h := p.open("second", create)
				if got := p.fill(h, 0, syscall.EDQUOT); got != mib {
					w.t.Errorf("after %s, %d bytes were accepted", after, got)
				}
				fails(w.t, p.Mkdir(w.ctx, "third", 0o755), syscall.EDQUOT)
				must(w.t, errors.Join(h.Close(w.ctx), p.Remove(w.ctx, "second")))
			}
		}
		w.crashNameServer()
		applies("a move of the name server")
		must(w.t, w.Metas[0].Stop())
		w.Metas[0].Start()
		applies("an election")

		restore := w.backUp()
		w.limit(filespb.Account_USER, ada, 8*mib, 0)
		w.limit(filespb.Account_USER, bob, 0, 1)
		running.save("later", pattern(2, 3*mib))
		restore()
		w.admin = w.Dial()
		if err := running.Remove(w.ctx, "later"); err != syscall.ENOENT { // The index may have got further than its backup.
			must(w.t, err)
		}
		applies("a restore")
		must(w.t, errors.Join(running.as(bob).Mkdir(w.ctx, "one", 0o755), running.as(bob).Mkdir(w.ctx, "two", 0o755)))
	})
}
