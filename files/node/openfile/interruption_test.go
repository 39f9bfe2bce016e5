package openfile_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/openfile"
	"strake/files/node/volumes"
	"strake/files/redo"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// pastExpiry is longer than a session lasts without heartbeats.
const pastExpiry = 30 * time.Second

func errUnreachable() error { return errs.New(errs.Unavailable, "", "the node is cut off") }

// isolate cuts a node off until its session has ended and meanwhile has run. With afterCommit, that
// begins between the node's next commit and its reply.
func isolate(cell *filestest.Cell, fs *node.FS, afterCommit bool, meanwhile func()) {
	var cut atomic.Bool
	cut.Store(!afterCommit)
	session := uint64(tableOf(fs).Conn.CurrentSession())
	cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
		if r.Session != session || !cut.Load() && r.GetCommit() == nil {
			return deliver()
		}
		wasCut := cut.Swap(true)
		if !wasCut {
			_, _ = deliver()
		}
		return nil, errUnreachable()
	}})
	time.Sleep(pastExpiry)
	meanwhile()
	cell.SetFaults(filestest.Faults{})
}

// fillCell refuses all writes of data.
func fillCell(cell *filestest.Cell) {
	cell.SetFaults(filestest.Faults{Write: func(volume string) error {
		if volume == filestest.Index {
			return nil
		}
		return errs.New(errs.NoSpace, "", "the cell is full")
	}})
}

func writeText(t *testing.T, h *node.Handle, text string, off uint64) {
	t.Helper()
	_, err := h.WriteAt(t.Context(), []byte(text), off)
	must(t, err)
}

// changeAtRandom makes a few changes, and returns what they make of the file's content.
func changeAtRandom(t *testing.T, random *rand.Rand, h *node.Handle, content []byte) []byte {
	t.Helper()
	for range random.IntN(5) {
		off := random.IntN(6 * files.BlockSize)
		switch random.IntN(5) {
		case 0:
			must(t, h.Truncate(t.Context(), uint64(off)))
			content = resized(content, off)
		case 1:
			reads(t, h, content)
		default:
			data := bytes.Repeat([]byte{byte(1 + random.IntN(255))}, 1+random.IntN(2*files.BlockSize))
			writeText(t, h, string(data), uint64(off))
			content = resized(content, max(len(content), off+len(data)))
			copy(content[off:], data)
		}
	}
	return content
}

func TestAWriterKeepsAllItsBytesThroughPassingTroubles(t *testing.T) {
	for name, trouble := range map[string]func(cell *filestest.Cell, fs *node.FS){
		"the session ends":         func(cell *filestest.Cell, fs *node.FS) { isolate(cell, fs, false, func() {}) },
		"a commit's reply is lost": func(cell *filestest.Cell, fs *node.FS) { isolate(cell, fs, true, func() {}) },
		"the name server moves":    func(cell *filestest.Cell, _ *node.FS) { cell.StartServer() },
		"the volume is lost": func(cell *filestest.Cell, fs *node.FS) {
			beat := tableOf(fs).Heartbeat()
			for _, number := range beat.Volumes {
				cell.Fence(filestest.DataVolume(files.VolumeNumber(number)))
			}
		},
		"the cell is full": func(cell *filestest.Cell, _ *node.FS) {
			fillCell(cell)
			time.Sleep(4 * openfile.CommitAge)
			cell.SetFaults(filestest.Faults{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				fs, other, random := openNode(t, cell), openNode(t, cell), rand.New(rand.NewPCG(1, 2))
				h := create(t, fs, "f", "")
				var want []byte
				change := func() { want = changeAtRandom(t, random, h, want) }
				for range 20 {
					change()
					trouble(cell, fs)
					change()
					shown, _ := h.Attr()
					must(t, h.Sync(t.Context()))
					sees(t, other, "f", want)
					if got := statOn(t, other, h); got.Mtime != shown.Mtime || got.Ctime != shown.Ctime || got.Blocks != shown.Blocks {
						t.Fatalf("the commit has changed the attributes from\n%+v to\n%+v", shown, got)
					}
				}
				must(t, h.Close(t.Context()))
				time.Sleep(2 * volumes.OwnIdle)
				if a, _ := h.Attr(); cell.DataBlocks() != int(a.Blocks) {
					t.Errorf("%d blocks are stored for a file of %d", cell.DataBlocks(), a.Blocks)
				}
			})
		})
	}
}

func TestInterruptedChangesNeverUndoAnotherNodes(t *testing.T) {
	const block = files.BlockSize
	type change func(*testing.T, *node.Handle)
	fill := func(letter string, at uint64) change {
		return func(t *testing.T, h *node.Handle) { writeText(t, h, strings.Repeat(letter, block), at*block) }
	}
	cut := func(at uint64) change {
		return func(t *testing.T, h *node.Handle) { must(t, h.Truncate(t.Context(), at*block)) }
	}
	for name, c := range map[string]struct {
		own, others change
		committed   bool   // only the reply is lost
		want        string // a letter for each block
		lost        bool
	}{
		"other blocks":        {own: fill("a", 0), others: fill("b", 1), want: "ab"},
		"a longer file":       {own: fill("a", 0), others: fill("b", 2), want: "a.b"},
		"the same block":      {own: fill("a", 0), others: fill("b", 0), want: "b.", lost: true},
		"both append":         {own: fill("a", 2), others: fill("b", 2), want: "..b", lost: true},
		"the other truncates": {own: fill("a", 2), others: cut(1), want: ".", lost: true},
		"this one truncates":  {own: cut(1), others: fill("b", 1), want: ".b", lost: true},
		"after its commit":    {own: fill("a", 2), others: fill("b", 3), committed: true, want: "..ab"},
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, fs, other := t.Context(), openNode(t, cell), openNode(t, cell)
				h := create(t, fs, "f", strings.Repeat(".", 2*block))
				must(t, h.Sync(ctx))
				c.own(t, h)
				isolate(cell, fs, c.committed, func() {
					elsewhere := openName(t, other, "f", true)
					c.others(t, elsewhere)
					must(t, elsewhere.Close(ctx))
				})
				var want []byte
				for _, letter := range []byte(c.want) {
					want = append(want, bytes.Repeat([]byte{letter}, block)...)
				}
				sees(t, fs, "f", want)
				if err := h.Close(ctx); (err != nil) != c.lost {
					t.Errorf("the close returns %v", err)
				}
				sees(t, other, "f", want)
			})
		})
	}
}

func TestTheFirstAppendAfterAPauseFollowsThoseOfOtherNodes(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs, other := t.Context(), openNode(t, cell), openNode(t, cell)
		h := create(t, fs, "log", "one")
		must(t, h.Sync(ctx))
		isolate(cell, fs, false, func() {
			elsewhere := openName(t, other, "log", true)
			appendWithin(t, elsewhere, " two", time.Second)
			must(t, elsewhere.Close(ctx))
		})
		appendWithin(t, h, " three", time.Second)
		must(t, h.Close(ctx))
		sees(t, other, "log", []byte("one two three"))
	})
}

// thread is a program with one thread.
type thread uint32

func (n thread) Made(ctx context.Context) bool {
	id, _ := call.CallerOf(ctx)
	return id.Thread == uint32(n)
}

func (n thread) appends(t *testing.T, h *node.Handle, text string, request uint64) {
	t.Helper()
	written, err := h.Append(call.WithCaller(t.Context(), call.Caller{Thread: uint32(n), Request: request}), []byte(text))
	if err != nil || written != len(text) {
		t.Fatalf("request %d has appended %d of %d bytes: %v", request, written, len(text), err)
	}
}

func TestALostLockCostsOnlyTheChangesOfItsProgram(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := t.Context(), openNode(t, cell)
		lock, guarded, log := create(t, fs, "lock", ""), create(t, fs, "guarded", ""), create(t, fs, "log", "")
		must(t, lock.Lock(ctx, exclusiveBy(1), thread(1), node.NoWait))
		thread(1).appends(t, guarded, "under the lock", 1)
		thread(2).appends(t, log, "unrelated", 2)
		isolate(cell, fs, false, func() { tryLock(t, openName(t, openNode(t, cell), "lock", false), exclusiveBy(1), nil) })
		if err := guarded.Close(ctx); errs.KindOf(err) != errs.LeaseLost {
			t.Errorf("the close of the guarded file returns %v", err)
		}
		must(t, log.Close(ctx))
		sees(t, fs, "guarded", nil)
		sees(t, fs, "log", []byte("unrelated"))
	})
}

func TestAWriteDuringWhichAnotherProgramLosesItsLockWouldSurviveACrash(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := call.WithCaller(t.Context(), call.Caller{Thread: 2}), openNode(t, cell)
		lock, log := create(t, fs, "lock", ""), create(t, fs, "log", "")
		must(t, lock.Lock(ctx, exclusiveBy(1), thread(1), node.NoWait))
		must(t, log.WriteAfter(ctx, []byte("unrelated"), func() {
			isolate(cell, fs, false, func() { tryLock(t, openName(t, openNode(t, cell), "lock", false), exclusiveBy(1), nil) })
			time.Sleep(pastExpiry)
		}))
		if e := log.Exposure(); !e.Logged {
			t.Errorf("a crash would lose the write: %+v", e)
		}
	})
}

func TestWithoutAMarginAFullCellRefusesFurtherWritesAndLosesNothing(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs, content := t.Context(), openNode(t, cell), strings.Repeat("x", redo.MaxBytes/2)
		h := create(t, fs, "f", content)
		fillCell(cell)
		syncErr := h.Sync(ctx)
		_, writeErr := h.Append(ctx, []byte("refused"))
		for i, err := range []error{syncErr, writeErr} {
			if errs.KindOf(err) != errs.NoSpace {
				t.Fatalf("call %d returns %v", i, err)
			}
		}
		cell.SetFaults(filestest.Faults{})
		appendWithin(t, h, "accepted", time.Second)
		must(t, h.Close(ctx))
		sees(t, openNode(t, cell), "f", []byte(content+"accepted"))
	})
}

func TestTheSizeRefusesNoCommitButThenAllThatIsNew(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs, other := t.Context(), openNode(t, cell), openNode(t, cell)
		h := create(t, fs, "log", "a line")
		must(t, create(t, other, "filler", string(make([]byte, fileSystemBytes))).Close(ctx))
		must(t, h.Sync(ctx))
		sees(t, other, "log", []byte("a line"))
		_, writeErr := h.WriteAt(ctx, []byte("x"), files.BlockSize)
		_, mkdirErr := fs.Mkdir(ctx, files.RootInode, "d", 0o755, node.Creator{})
		for i, err := range []error{writeErr, mkdirErr, h.Truncate(ctx, 1<<20)} {
			if err != syscall.ENOSPC {
				t.Errorf("call %d returns %v", i, err)
			}
		}
		must(t, h.Close(ctx))
	})
}

func TestARefusedChangeIsNotCommittedAfterItsUnlockOrItsClose(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := t.Context(), openNode(t, cell)
		locked, closed := create(t, fs, "locked", "content"), create(t, fs, "closed", "content")
		reader := openName(t, fs, "closed", false)
		tryLock(t, locked, exclusiveBy(1), nil)
		fillCell(cell)
		if locked.Unlock(ctx, exclusiveBy(1)) == nil || closed.Close(ctx) == nil {
			t.Error("the refusal is not reported")
		}
		cell.SetFaults(filestest.Faults{})
		time.Sleep(2 * openfile.CommitAge)
		synctest.Wait()
		sees(t, fs, "locked", nil)
		reads(t, reader, nil)
	})
}

func TestAnOpenGetsNoOlderVersionThanItsLookupFromAnInterruptedFile(t *testing.T) {
	for name, open := range map[string]func(context.Context, *node.FS, node.Attr) (*node.Handle, error){
		"Open": func(ctx context.Context, fs *node.FS, a node.Attr) (*node.Handle, error) {
			return fs.Open(ctx, a.Inode, false)
		},
		"OpenFound": func(ctx context.Context, fs *node.FS, a node.Attr) (*node.Handle, error) {
			return fs.OpenFound(ctx, a, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, fs, other := t.Context(), openNode(t, cell), openNode(t, cell)
				must(t, create(t, fs, "f", "old").Close(ctx))
				writeText(t, openName(t, fs, "f", true), "own", 0)
				isolate(cell, fs, false, func() {
					h := openName(t, other, "f", true)
					writeText(t, h, "new", 0)
					must(t, h.Close(ctx))
				})
				removed := make(chan struct{})
				cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
					if r.GetOpen() != nil {
						<-removed
					}
					return deliver()
				}})
				found, err := fs.Lookup(ctx, files.RootInode, "f")
				must(t, err)
				must(t, other.Remove(ctx, files.RootInode, "f", false))
				close(removed)
				if h, err := open(ctx, fs, found); err != syscall.ESTALE {
					must(t, err)
					reads(t, h, []byte("new"))
				}
			})
		})
	}
}
