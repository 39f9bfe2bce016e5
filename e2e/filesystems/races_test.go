package filesystems

import (
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/node"
)

func TestCallsInADirectoryThatAnotherNodeHasRemovedFailWithENOENT(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b := w.node(), w.node()
		a.save("f", nil)
		dir, err := a.FS.Mkdir(w.ctx, files.RootInode, "d", 0o755, node.Creator{})
		must(w.t, err)
		must(w.t, b.Remove(w.ctx, "d"))

		_, err = a.FS.Lookup(w.ctx, dir.Inode, "f")
		fails(w.t, err, syscall.ENOENT)
		_, _, err = a.FS.List(w.ctx, dir.Inode, "", false)
		fails(w.t, err, syscall.ENOENT)
		_, err = a.FS.CreateFile(w.ctx, dir.Inode, "f", 0o644, node.Creator{})
		fails(w.t, err, syscall.ENOENT)
		fails(w.t, a.FS.Remove(w.ctx, dir.Inode, "f", false), syscall.ENOENT)
		fails(w.t, a.FS.Rename(w.ctx, files.RootInode, "f", dir.Inode, "f", false), syscall.ENOENT)
	})
}

func TestARenamePublishesAFileThatIsStillOpen(t *testing.T) {
	for name, cache := range map[string]bool{"file system": false, "cache": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: cache}, func(w *world) {
				a, b := w.node(), w.node()
				a.save("state", []byte("old"))
				h := a.open("state.tmp", create)
				a.write(h, []byte("new"), 0)
				must(w.t, a.Rename(w.ctx, "state.tmp", "state"))
				b.sees("state", []byte("new"))
				a.crash()
				time.Sleep(time.Minute)
				b.sees("state", []byte("new"))
			})
		})
	}
}

func TestAFileWhoseWritesWereLostReplacesNoOther(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		a.save("state", []byte("old"))
		h := a.open("state.tmp", create)
		a.write(h, pattern(1, 2*mib), 0) // That is more than its redo log holds.
		a.cut.Store(true)
		time.Sleep(time.Minute)
		a.cut.Store(false)
		time.Sleep(time.Minute)
		fails(w.t, a.Rename(w.ctx, "state.tmp", "state"), client.ErrLeaseLost)
		a.sees("state", []byte("old"))
		fails(w.t, h.Close(w.ctx), client.ErrLeaseLost)
		must(w.t, a.Rename(w.ctx, "state.tmp", "lost")) // the program has been told by now
	})
}

func TestCreatingAFileInACacheWaitsForAnotherNodesWriter(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a, b := w.node(), w.node()
		h := a.open("config", create)
		_, err := b.Walker.Open(w.ctx, "config", create|os.O_EXCL, 0o644)
		fails(w.t, err, syscall.EEXIST)
		fails(w.t, b.Mkdir(w.ctx, "config", 0o755), syscall.EEXIST)
		fails(w.t, b.trySave("config", nil), syscall.EBUSY)

		var closing sync.WaitGroup
		defer closing.Wait()
		closing.Go(func() {
			time.Sleep(time.Second)
			h.Close(w.ctx)
		})
		b.save("config", []byte("b"))
		a.sees("config", []byte("b"))
	})
}

func TestALookupThatIsOvertakenByTheCloseStillShowsTheNodesOwnWrite(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a := w.node()
		a.save("first", []byte("it gets the node a data volume, which takes time"))
		h := a.open("f", create)
		a.write(h, []byte("written"), 0)
		a.slowLookups.Store(true)
		var closing sync.WaitGroup
		defer closing.Wait()
		closing.Go(func() {
			time.Sleep(10 * time.Millisecond)
			h.Close(w.ctx)
		})
		a.sees("f", []byte("written"))
	})
}

func TestTheRenameOfADirectoryPublishesTheOpenFilesInIt(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{}, func(w *world) {
		a, b := w.node(), w.node()
		must(w.t, a.Mkdir(w.ctx, "step.tmp", 0o755))
		a.write(a.open("step.tmp/model", create), []byte("weights"), 0)
		must(w.t, a.Rename(w.ctx, "step.tmp", "step"))
		b.sees("step/model", []byte("weights"))
	})
}

// A shell that redirects output to a descriptor closes a duplicate of it after each command.
func TestACacheDoesNotListAFileThatStaysOpenAfterAClose(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a, b := w.node(), w.node()
		listed := func() int {
			page, _, err := b.List(w.ctx, "/", "")
			must(w.t, err)
			return len(page)
		}
		h := a.open("f", create)
		a.write(h, []byte("part"), 0)
		must(w.t, h.Flush(w.ctx))
		if listed() != 1 {
			w.t.Error("a file is not listed between its close and its release")
		}
		time.Sleep(2 * time.Second)
		if listed() != 0 {
			w.t.Error("a file is listed that cannot be looked up")
		}
		must(w.t, h.Close(w.ctx))
		if listed() != 1 {
			w.t.Error("the complete file is not listed")
		}
	})
}

// Nodes claim a job by moving its directory. Each kernel still has the directory where it last saw it.
func TestADirectoryThatAnotherNodeHasMovedCanBeMovedAndEntered(t *testing.T) {
	dir := mounts(t)
	a, b := dir+"/a", dir+"/b"
	must(t, os.MkdirAll(a+"/todo/job/part", 0o755))
	must(t, os.Mkdir(a+"/run", 0o755))
	held, err := os.OpenRoot(a + "/todo/job/part")
	must(t, err)
	defer held.Close()
	before, err := os.Stat(a + "/todo/job")
	must(t, err)

	for range 3 {
		must(t, syscall.Rename(b+"/todo/job", b+"/run/job"))
		must(t, syscall.Rename(a+"/run/job", a+"/todo/job"))
	}
	if after, err := os.Stat(a + "/todo/job"); err != nil || !os.SameFile(before, after) {
		t.Errorf("the directory has another inode number after the moves: %v", err)
	}

	// The directory that is held becomes the parent of its former parent.
	must(t, syscall.Rename(b+"/todo/job/part", b+"/part"))
	must(t, syscall.Rename(b+"/todo/job", b+"/part/job"))
	must(t, held.WriteFile("job/result", []byte("done"), 0o644))
	for _, mount := range []string{a, b} {
		if got, err := os.ReadFile(mount + "/part/job/result"); string(got) != "done" {
			t.Errorf("%s has %q: %v", mount, got, err)
		}
	}
}

func TestACacheRemovesADirectoryInWhichAnotherNodeIsStillWriting(t *testing.T) {
	inWorld(t, inprocess.Options{Direct: true}, client.FileSystemOptions{Cache: true}, func(w *world) {
		a, b := w.node(), w.node()
		must(w.t, a.Mkdir(w.ctx, "d", 0o755))
		a.save("d/complete", nil)
		h := a.open("d/f", create)
		a.write(h, []byte("part"), 0)
		fails(w.t, a.Remove(w.ctx, "d"), syscall.ENOTEMPTY)
		fails(w.t, b.Remove(w.ctx, "d"), syscall.ENOTEMPTY)
		must(w.t, b.Remove(w.ctx, "d/complete"))
		fails(w.t, a.Remove(w.ctx, "d"), syscall.ENOTEMPTY)
		must(w.t, b.Remove(w.ctx, "d"))
		must(w.t, h.Close(w.ctx))
		w.check()
	})
}
