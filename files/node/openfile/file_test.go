package openfile_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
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
	"strake/files/node/writebuf"
	"strake/files/redo"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// fileSystemBytes is the size of the tests' file system.
const fileSystemBytes = 64 << 20

func inCell(t *testing.T, test func(t *testing.T, cell *filestest.Cell)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, filestest.New(t, fileSystemBytes)) })
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// The intervals of package node.
const heartbeatInterval, maintainInterval = 500 * time.Millisecond, time.Second

// nodes has the results of openNode by their tables.
var nodes sync.Map

func tableOf(fs *node.FS) *openfile.Table { return fs.Files.(*openfile.Table) }

func nodeOf(h *node.Handle) *node.FS {
	fs, _ := nodes.Load(h.Table())
	return fs.(*node.FS)
}

func configFor(cell *filestest.Cell) node.Config {
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	return node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell, Name: name, Owner: "a test"}
}

func openNode(t *testing.T, cell *filestest.Cell) *node.FS {
	fs, err := node.Open(t.Context(), configFor(cell))
	must(t, err)
	nodes.Store(tableOf(fs), fs)
	t.Cleanup(func() {
		nodes.Delete(tableOf(fs))
		_ = fs.Close(t.Context()) // The name server is already stopping.
	})
	return fs
}

// create returns a new file that is open for writing, and has some content that is not committed.
func create(t *testing.T, fs *node.FS, name, content string) *node.Handle {
	t.Helper()
	h, err := fs.CreateFile(t.Context(), files.RootInode, name, 0o644, node.Creator{})
	must(t, err)
	_, err = h.WriteAt(t.Context(), []byte(content), 0)
	must(t, err)
	return h
}

func openName(t *testing.T, fs *node.FS, name string, write bool) *node.Handle {
	t.Helper()
	found, err := fs.Lookup(t.Context(), files.RootInode, name)
	must(t, err)
	h, err := fs.OpenFound(t.Context(), found, write)
	must(t, err)
	return h
}

func reads(t *testing.T, h *node.Handle, want []byte) {
	t.Helper()
	got := make([]byte, len(want)+1)
	n, err := h.ReadAt(t.Context(), got, 0)
	must(t, err)
	if !bytes.Equal(got[:n], want) {
		t.Fatalf("got %d bytes that differ from the %d written; they begin with %.20q, not %.20q", n, len(want), got[:n], want)
	}
}

// sees opens a file, and checks all its content.
func sees(t *testing.T, fs *node.FS, name string, want []byte) {
	t.Helper()
	h := openName(t, fs, name, false)
	reads(t, h, want)
	must(t, h.Close(t.Context()))
}

func resized(content []byte, size int) []byte {
	return append(content, make([]byte, max(0, size-len(content)))...)[:size]
}

func TestRandomChangesReadLikeAByteArray(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, source := t.Context(), rand.NewChaCha8([32]byte{})
		random := rand.New(source)
		writer, other := openNode(t, cell), openNode(t, cell)
		h := create(t, writer, "f", "")
		var want []byte
		for range 600 {
			data := make([]byte, 1+random.IntN(1<<random.IntN(20)))
			_, _ = source.Read(data)
			off := random.IntN(3 * writebuf.Small)
			var err error
			switch random.IntN(8) {
			case 0:
				err = h.Truncate(ctx, uint64(off))
				want = resized(want, off)
			case 1:
				_, err = h.Append(ctx, data)
				want = append(want, data...)
			case 2:
				reads(t, h, want)
			case 3:
				shown := statOn(t, writer, h)
				must(t, h.Close(ctx))
				if got := statOn(t, other, h); got != shown {
					t.Fatalf("the close has changed the attributes from\n%+v to\n%+v", shown, got)
				}
				writer, other = other, writer
				sees(t, writer, "f", want)
				h = openName(t, writer, "f", true)
			default:
				_, err = h.WriteAt(ctx, data, uint64(off))
				want = resized(want, max(len(want), off+len(data)))
				copy(want[off:], data)
			}
			must(t, err)
		}
		must(t, h.Close(ctx))
		time.Sleep(10 * time.Second)
		if a, _ := h.Attr(); cell.DataBlocks() != int(a.Blocks) {
			t.Errorf("%d blocks are stored for a file of %d", cell.DataBlocks(), a.Blocks)
		}
	})
}

func TestALostWriteFailsTheOpenWritersAndLeavesTheLastCommit(t *testing.T) {
	broken := errors.New("the write has failed")
	for name, lose := range map[string]func(*filestest.Cell){
		"a write fails": func(cell *filestest.Cell) {
			cell.SetFaults(filestest.Faults{Write: func(string) error { return broken }})
		},
		"the volume loses what was not flushed": func(cell *filestest.Cell) { cell.Fence(filestest.DataVolume(1)) },
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, fs := t.Context(), openNode(t, cell)
				h := create(t, fs, "f", "committed")
				must(t, h.Sync(ctx))
				second := openName(t, fs, "f", true)
				_, err := h.Append(ctx, make([]byte, writebuf.Big+1)) // All but the last byte is spilled.
				must(t, err)
				synctest.Wait()

				lose(cell)
				if h.Sync(ctx) == nil {
					t.Error("the commit has succeeded")
				}
				cell.SetFaults(filestest.Faults{})
				if _, err := second.Append(ctx, []byte("x")); err == nil || second.Close(ctx) == nil || h.Close(ctx) == nil {
					t.Error("a writer that was open at the loss is not told of it")
				}
				sees(t, fs, "f", []byte("committed"))

				later := openName(t, fs, "f", true)
				_, err = later.Append(ctx, []byte(" again"))
				must(t, errors.Join(err, later.Close(ctx)))
				sees(t, openNode(t, cell), "f", []byte("committed again"))
			})
		})
	}
}

func TestARequestWhoseReplyIsLostTakesEffectOnce(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := t.Context(), openNode(t, cell)
		var delivered sync.Map
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			reply, err := deliver()
			if _, again := delivered.LoadOrStore(r.Number, true); r.Number == 0 || again {
				return reply, err
			}
			cell.StartServer()
			return nil, errs.New(errs.Unavailable, "", "the name server has crashed")
		}})
		must(t, create(t, fs, "new", "content").Close(ctx))
		must(t, fs.Rename(ctx, files.RootInode, "new", files.RootInode, "f", true))
		sees(t, fs, "f", []byte("content"))
		must(t, fs.Remove(ctx, files.RootInode, "f", false))
	})
}

func TestALostSessionCostsOnlyChangesThatOutgrowTheRedoLog(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := t.Context(), openNode(t, cell)
		idle := create(t, fs, "idle", "committed")
		must(t, idle.Sync(ctx))
		changed := create(t, fs, "changed", string(make([]byte, redo.MaxBytes+1)))

		cell.SetFaults(filestest.Faults{Call: func(*filespb.Request, func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			return nil, errs.New(errs.Unavailable, "", "the node is cut off")
		}})
		time.Sleep(30 * time.Second)
		cell.SetFaults(filestest.Faults{})

		if err := changed.Close(ctx); errs.KindOf(err) != errs.LeaseLost {
			t.Errorf("the close of the changed file returns %v", err)
		}
		_, err := idle.Append(ctx, []byte(" later"))
		must(t, errors.Join(err, idle.Close(ctx)))
		other := openNode(t, cell)
		sees(t, other, "changed", nil)
		sees(t, other, "idle", []byte("committed later"))
	})
}

func TestTheBlocksOfARemovedFileStayUntilItsLastClose(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, writer, reader := t.Context(), openNode(t, cell), openNode(t, cell)
		must(t, create(t, writer, "f", "content").Close(ctx))
		h := openName(t, reader, "f", false)
		must(t, writer.Remove(ctx, files.RootInode, "f", false))
		time.Sleep(2 * volumes.OwnIdle) // The writer gives its volume back meanwhile.
		reads(t, h, []byte("content"))
		must(t, h.Close(ctx))
		time.Sleep(10 * time.Second)
		if left := cell.DataBlocks(); left != 0 {
			t.Errorf("%d blocks are still stored", left)
		}
	})
}

func TestAWriteThatDoesNotFitFailsAndTheCloseDoesNot(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, fs := t.Context(), openNode(t, cell)
		h := create(t, fs, "f", "fits")
		if _, err := h.Append(ctx, make([]byte, fileSystemBytes)); err != syscall.ENOSPC {
			t.Errorf("got %v, want ENOSPC", err)
		}
		must(t, h.Close(ctx))
		sees(t, fs, "f", []byte("fits"))
	})
}

func TestACommitContinuesAfterItsCallerHasGivenUp(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs, disk := openNode(t, cell), make(chan struct{})
		h := create(t, fs, "f", "content")
		cell.SetFaults(filestest.Faults{Write: func(string) error {
			<-disk
			return nil
		}})
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := h.Close(brief); err == nil {
			t.Error("the close has not waited for the commit")
		}
		close(disk)
		synctest.Wait()
		sees(t, openNode(t, cell), "f", []byte("content"))
	})
}

func TestAFileThatStaysOpenIsCommittedInTheBackground(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		create(t, openNode(t, cell), "log", "a line")
		time.Sleep(openfile.CommitAge + 2*maintainInterval)
		sees(t, openNode(t, cell), "log", []byte("a line"))
	})
}

func TestReadsAndWritesWaitUntilTheProcessHasANewSessionWithTheCell(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		endSession := func() {
			replacedAt := time.Now().Add(25 * time.Second)
			cell.SetFaults(filestest.Faults{Open: func(string, files.OpenOptions) error {
				if time.Now().Before(replacedAt) {
					return errs.New(errs.LeaseLost, "acquire lease", "the session has ended")
				}
				return nil
			}})
		}
		writer, reader := openNode(t, cell), openNode(t, cell)
		endSession()
		must(t, create(t, writer, "f", "content").Close(t.Context()))
		endSession()
		sees(t, reader, "f", []byte("content"))
	})
}

func TestADataVolumeThatIsNotOpenYetIsWaitedForDuringAnOutage(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		outage := func() {
			end := time.Now().Add(5 * time.Minute)
			cell.SetFaults(filestest.Faults{Open: func(string, files.OpenOptions) error {
				if time.Now().Before(end) {
					return errs.New(errs.Unavailable, "replay the log", "too many servers are down")
				}
				return nil
			}})
		}
		writer, reader := openNode(t, cell), openNode(t, cell)
		outage()
		must(t, create(t, writer, "f", "content").Close(t.Context()))
		outage()
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := openName(t, reader, "f", false).ReadAt(brief, make([]byte, 1), 0); errs.KindOf(err) != errs.Deadline {
			t.Errorf("a read with a timeout returns %v", err)
		}
		sees(t, reader, "f", []byte("content"))
	})
}

// outdatedWriters is a cell whose writers find their segments gone, and have not stopped yet.
type outdatedWriters struct {
	files.Cell
	failure errs.Kind
}

type outdatedWriter struct {
	files.Volume
	failure errs.Kind
}

func (c outdatedWriters) Open(ctx context.Context, name string, o files.OpenOptions) (files.Volume, error) {
	v, err := c.Cell.Open(ctx, name, o)
	if err == nil && o.Write {
		v = outdatedWriter{v, c.failure}
	}
	return v, err
}

func (w outdatedWriter) ReadAt(context.Context, []byte, int64) error {
	return errs.New(w.failure, "", "the segment is gone")
}

func TestAWritersOutdatedMapIsNotTakenForDamage(t *testing.T) {
	for _, failure := range []errs.Kind{errs.Corrupt, errs.NotFound, errs.LeaseLost, errs.StaleEpoch} {
		t.Run(failure.Error(), func(t *testing.T) { appendThroughOutdatedWriter(t, failure) })
	}
}

func appendThroughOutdatedWriter(t *testing.T, failure errs.Kind) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		cfg := configFor(cell)
		cfg.Cell = outdatedWriters{cell, failure}
		fs, err := node.Open(t.Context(), cfg)
		must(t, err)
		defer fs.Close(t.Context())
		h := create(t, fs, "log", "one")
		must(t, h.Sync(t.Context()))
		appendWithin(t, h, " two", time.Second)
		must(t, h.Close(t.Context()))
		sees(t, fs, "log", []byte("one two"))
	})
}

func TestACreationWhoseReplyIsLateKeepsWhatTheNodeHasWrittenMeanwhile(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs := openNode(t, cell)
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			reply, err := deliver()
			if r.GetCreate() != nil {
				other := openName(t, fs, "file", true)
				writeText(t, other, "first and second", 0)
				must(t, other.Close(t.Context()))
				time.Sleep(2 * heartbeatInterval)
			}
			return reply, err
		}})
		h := create(t, fs, "file", "FIRST")
		must(t, h.Close(t.Context()))
		sees(t, openNode(t, cell), "file", []byte("FIRST and second"))
	})
}

func TestACachesNewInodeWhoseReplyIsLateKeepsWhatTheNodeHasWrittenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cell := filestest.NewCache(t, fileSystemBytes)
		fs := openNode(t, cell)
		must(t, create(t, fs, "file", "old").Close(t.Context()))
		var delayed atomic.Bool
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			reply, err := deliver()
			if r.GetOpen().GetWrite() && !delayed.Swap(true) {
				other := openName(t, fs, "file", true)
				writeText(t, other, "first and second", 0)
				must(t, other.Close(t.Context()))
			}
			return reply, err
		}})
		h := openName(t, fs, "file", true)
		writeText(t, h, "FIRST", 0)
		must(t, h.Close(t.Context()))
		sees(t, openNode(t, cell), "file", []byte("FIRST and second"))
	})
}
