package filesystems

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/skiptest"
	"strake/proto/filespb"
)

func TestAJobSeesNoErrorWhenTheNameServerOrItsHostFails(t *testing.T) {
	o := inprocess.Options{Chunkds: 7}
	o.Timing.SessionTTL = 6 * time.Second // the product's timing, with or without the race detector
	inWorld(t, o, client.FileSystemOptions{}, func(w *world) {
		a, b := w.unsharedNode(), w.node()
		log, model := a.open("log", create), []byte{}
		host := func() *inprocess.Chunkd {
			for _, s := range w.Chunkds {
				if uint64(s.ID()) == w.info().Server {
					return s
				}
			}
			panic("no host")
		}
		for i, fault := range []func(){w.crashNameServer, func() { host().Kill() }, w.crashNameServer} {
			data := pattern(uint64(i), 5*mib)
			a.write(log, data, len(model))
			model = append(model, data...)
			fault()
			began := time.Now()
			b.save("f", data)
			if took := time.Since(began); took > 10*time.Second {
				w.t.Errorf("fault %d took %v of fake time", i, took)
			}
			fails(w.t, b.trySave("log", nil), syscall.EBUSY)
			must(w.t, log.Sync(w.ctx))
			a.sees("f", data)
			b.sees("log", model)
		}
		must(w.t, log.Close(w.ctx))
		w.check()
	})
}

func TestACrashedWriterLeavesItsLastCommitAndItsSpaceComesBack(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b, data := w.node(), w.node(), pattern(1, mib+7)
		h := a.open("f", create)
		a.write(h, data, 0)
		must(w.t, h.Sync(w.ctx))
		a.write(h, pattern(2, 60*mib), 100)
		time.Sleep(2 * time.Second)
		a.crash()
		b.sees("f", data)
		h = b.open("f", os.O_WRONLY)
		_, err := h.Append(w.ctx, data) // it waits for the session to end
		must(w.t, errors.Join(err, h.Close(w.ctx)))
		w.stores(10 * mib)
		b.sees("f", append(data, data...))
		w.check()
	})
}

func TestANodeThatWasCutOffReportsWhatItLostAndGoesOn(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b := w.node(), w.node()
		b.save("freed", pattern(1, 8*mib))
		dirty, clean, reader := a.open("dirty", create), a.open("clean", create), a.open("freed", os.O_RDONLY)
		a.write(dirty, pattern(2, 5*mib), 0)
		a.cut.Store(true)
		must(w.t, b.Remove(w.ctx, "freed"))
		b.save("dirty", []byte("b"))
		time.Sleep(2 * time.Minute)
		a.cut.Store(false)
		time.Sleep(time.Second)
		_, err := dirty.WriteAt(w.ctx, []byte("x"), 0)
		fails(w.t, err, client.ErrLeaseLost)
		fails(w.t, dirty.Close(w.ctx), client.ErrLeaseLost)
		_, err = a.readAll(reader)
		fails(w.t, err, syscall.ESTALE)
		a.write(clean, []byte("a"), 0)
		must(w.t, clean.Close(w.ctx))
		a.sees("dirty", []byte("b"))
		b.sees("clean", []byte("a"))
		w.check()
	})
}

func TestAWriterThatLostItsLockDoesNotWriteIntoAnothersFile(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b := w.unsharedNode(), w.node()
		h := a.open("f", create)
		must(w.t, h.Sync(w.ctx))
		a.cut.Store(true)
		b.save("f", []byte("b's"))
		a.cut.Store(false)
		time.Sleep(time.Second)
		_, err := h.WriteAt(w.ctx, []byte("a"), 0)
		fails(w.t, err, client.ErrLeaseLost)
		fails(w.t, h.Close(w.ctx), client.ErrLeaseLost)
		a.sees("f", []byte("b's"))
	})
}

func TestARemovedFileKeepsItsLastCommitWhenItsWriterFails(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a := w.node()
		a.save("f", []byte("kept"))
		reader, writer := a.open("f", os.O_RDONLY), a.open("f", os.O_RDWR)
		a.write(writer, pattern(1, 5*mib), 2)
		must(w.t, errors.Join(a.Remove(w.ctx, "f"), writer.Abandon(w.ctx)))
		a.holds(reader, []byte("kept"))
	})
}

// call is an operation on the names 0 to 3. A name's state is the inode that it has, or 0.
type call struct {
	op       string
	name, to int
}

type outcome struct {
	inode files.Inode
	err   error
}

func step(state, input, output any) (bool, any) {
	names, c, got := state.([4]files.Inode), input.(call), output.(outcome)
	old := names[c.name]
	switch {
	case c.op == "mkdir" && old != 0:
		return got.err == syscall.EEXIST, names
	case c.op == "mkdir":
		names[c.name] = got.inode
	case old == 0:
		return got.err == syscall.ENOENT, names
	case c.op == "lookup":
		return got.inode == old, names
	case c.op == "rename":
		names[c.name] = 0
		names[c.to] = old
	default:
		names[c.name] = 0
	}
	return got.err == nil, names
}

func (p *peer) do(c call) (out outcome) {
	var attr node.Attr
	switch ctx, name := p.w.ctx, fmt.Sprint(c.name); c.op {
	case "mkdir":
		attr, out.err = p.FS.Mkdir(ctx, files.RootInode, name, 0, node.Creator{})
	case "lookup":
		attr, out.err = p.FS.Lookup(ctx, files.RootInode, name)
	case "rename":
		out.err = p.FS.Rename(ctx, files.RootInode, name, files.RootInode, fmt.Sprint(c.to), false)
	default:
		out.err = p.FS.Remove(ctx, files.RootInode, name, true)
	}
	out.inode = attr.Inode
	return out
}

func TestNamesAreLinearizableThroughCrashesAndLostReplies(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		var clock atomic.Int64
		var running sync.WaitGroup
		histories := make([][]porcupine.Operation, 4)
		for i := range histories {
			p, r := w.node(), rand.New(rand.NewPCG(uint64(i), 1))
			p.lossy.Store(true)
			running.Go(func() {
				for n := range 200 {
					if i == 0 && n%60 == 30 {
						running.Go(w.crashNameServer)
					}
					c, began := call{[]string{"mkdir", "lookup", "lookup", "rename", "remove"}[r.IntN(5)], r.IntN(4), r.IntN(4)}, clock.Add(1)
					histories[i] = append(histories[i], porcupine.Operation{ClientId: i, Input: c, Call: began, Output: p.do(c)})
					histories[i][n].Return = clock.Add(1)
				}
			})
		}
		running.Wait()
		var all []porcupine.Operation
		for _, h := range histories {
			all = append(all, h...)
		}
		if !porcupine.CheckOperations(porcupine.Model{Init: func() any { return [4]files.Inode{} }, Step: step}, all) {
			w.t.Fatalf("the history is not linearizable: %v", all)
		}
		w.check()
	})
}

func TestACacheEvictsItsOldestFiles(t *testing.T) {
	for name, c := range map[string]struct{ size, disk, least int64 }{"at its size": {20 * mib, 0, 5}, "in a full cell": {1 << 30, 160 * mib, 1}} {
		t.Run(name, func(t *testing.T) {
			if c.disk != 0 {
				skiptest.Long(t, "it fills a cell")
			}
			inWorld(t, inprocess.Options{Direct: true, Chunkds: 3, DiskBytes: c.disk}, client.FileSystemOptions{Size: c.size, Cache: true, Overcommit: true}, func(w *world) {
				nodes, kept := []*peer{w.node(), w.node()}, map[int]bool{}
				count := 12 + int(c.disk/mib/2)
				for i := range count {
					nodes[i%2].save("tmp", pattern(uint64(i), 4*mib))
					must(w.t, nodes[i%2].Rename(w.ctx, "tmp", fmt.Sprint(i)))
					nodes[1-i%2].sees(fmt.Sprint(i), pattern(uint64(i), 4*mib))
				}
				for i := range count {
					if _, err := nodes[0].Stat(w.ctx, fmt.Sprint(i), true); err == nil {
						kept[i] = true
					} else if len(kept) > 0 || err != syscall.ENOENT {
						w.t.Fatalf("file %d: %v, and older ones are kept: %v", i, err, maps.Keys(kept))
					}
				}
				if n := int64(len(kept)); n < c.least || n*4*mib > c.size || len(kept) == count {
					w.t.Fatalf("it keeps %d of %d files", n, count)
				}
				w.check()
			})
		})
	}
}

func TestACacheShowsOnlyWholeFiles(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a, b := w.node(), w.node()
		absent := func(nodes ...*peer) {
			w.t.Helper()
			for _, p := range nodes {
				_, err := p.load("f")
				fails(w.t, err, syscall.ENOENT)
			}
		}
		h := a.open("f", create)
		absent(a, b)
		a.write(h, []byte("half"), 0)
		must(w.t, errors.Join(h.Sync(w.ctx), h.Flush(w.ctx))) // as when a child process closes its copy
		absent(a, b)
		a.write(h, []byte("more"), 4)
		must(w.t, h.Close(w.ctx))
		b.sees("f", []byte("halfmore"))
		h = a.open("f", create)
		must(w.t, h.Flush(w.ctx))
		a.crash()
		absent(b)
		time.Sleep(time.Minute)
		absent(b)
		b.save("f", nil)
		_, err := w.admin.CreateSnapshots(w.ctx, "fs@s")
		fails(w.t, err, client.ErrInvalidArgument)
		w.check()
	})
}

func TestACommitWithoutTheLockSaysThatTheSessionWasLost(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		h := a.open("f", create)
		a.forgetsLocks.Store(true)
		time.Sleep(2 * time.Second)
		a.write(h, pattern(1, 2*mib), 0) // That is more than its redo log holds.
		fails(w.t, h.Close(w.ctx), client.ErrLeaseLost)
	})
}

func TestAReaderOfACacheKeepsItsFileWhenThatIsWrittenAgain(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a, b, old := w.node(), w.node(), pattern(1, mib)
		a.save("f", old)
		here, there := a.open("f", os.O_RDONLY), b.open("f", os.O_RDONLY)
		a.save("f", []byte("new"))
		b.sees("f", []byte("new"))
		time.Sleep(time.Minute)
		a.holds(here, old)
		b.holds(there, old)

		there = b.open("f", os.O_RDONLY)
		h := a.open("f", os.O_WRONLY)
		a.write(h, []byte("est"), 3)
		must(w.t, h.Close(w.ctx))
		b.sees("f", []byte("newest"))
		b.holds(there, []byte("new"))
		w.check()
	})
}

func TestAFileThatIsLargerThanItsCacheEvictsNothing(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Size: 8 * mib, Cache: true}, func(w *world) {
		a := w.node()
		a.save("small", pattern(1, mib))
		h := a.open("huge", create)
		a.write(h, pattern(2, 8*mib), 0)
		_, err := h.Append(w.ctx, []byte("more"))
		fails(w.t, err, syscall.EFBIG)
		fails(w.t, h.Close(w.ctx), syscall.EFBIG)
		time.Sleep(time.Minute)
		_, err = a.load("huge")
		fails(w.t, err, syscall.ENOENT)
		a.sees("small", pattern(1, mib))
	})
}

// A late request could otherwise bring back a volume that the index has forgotten, and so leak it.
func TestAReplacedNameServerCannotCreateADataVolume(t *testing.T) {
	inWorld(t, inprocess.Options{}, client.FileSystemOptions{}, func(w *world) {
		w.check()
		w.crashNameServer()
		w.Within(time.Minute, "the first name server is refused", func() error {
			r := &filespb.SetDataVolumeRequest{Id: w.info().ID, Number: 1, Exists: true, Epoch: 1}
			if _, err := w.admin.Internal().Files().Meta().SetDataVolume(w.ctx, r); errs.KindOf(err) != errs.LeaseLost {
				return fmt.Errorf("its request returns %v", err)
			}
			return nil
		})
	})
}
