package mount

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/files/node/writebuf"
	"strake/files/paths"
	"strake/internal/membudget"
	"strake/internal/skiptest"
	"strake/internal/task"
)

// starvedCell is the cell of a class or tenant whose reads and writes of data are not served.
type starvedCell struct {
	files.Cell
	reads, writes chan struct{} // get a token for each that waits
	served        chan struct{}
}

type starvedVolume struct {
	files.Volume
	cell starvedCell
}

func (c starvedCell) Open(ctx context.Context, name string, o files.OpenOptions) (files.Volume, error) {
	v, err := c.Cell.Open(ctx, name, o)
	return starvedVolume{v, c}, err
}

func (v starvedVolume) ReadAt(ctx context.Context, p []byte, off int64) error {
	task.Notify(v.cell.reads)
	<-v.cell.served
	return v.Volume.ReadAt(ctx, p, off)
}

func (v starvedVolume) WriteAt(ctx context.Context, p []byte, off int64) error {
	task.Notify(v.cell.writes)
	<-v.cell.served
	return v.Volume.WriteAt(ctx, p, off)
}

// The nodes share a process, as the jobs of an agent do.
func TestAMountThatHasUsedUpItsBudgetsHoldsUpNoOtherNode(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	const readers = 64 // The kernel sends a mount no more direct reads or read-ahead at once.
	dir, cell := t.TempDir(), filestest.New(t, 1<<30)
	python := func(script string) *exec.Cmd {
		cmd := exec.Command("python3", "-c", prelude+script, dir, strconv.Itoa(readers))
		cmd.Stderr = os.Stderr
		return cmd
	}
	starved := starvedCell{cell, make(chan struct{}, readers), make(chan struct{}, writebuf.OwnFlights), make(chan struct{})}
	defer mountOn(t, cell, dir+"/other", 0)()
	defer mountOn(t, starved, dir+"/starved", 0)()
	must(t, python(`write("other/input", "x" * (16 << 20))`).Run())

	// Read-ahead and writes borrow from this budget.
	for free := membudget.Process().Free(); free > 0; free = membudget.Process().Free() {
		taken := membudget.Process().Take(free)
		if taken {
			defer membudget.Process().Add(free)
		}
	}
	greedy := python(`import threading
def load(): os.read(os.open("starved/input", os.O_RDONLY | os.O_DIRECT), 4096)
for _ in range(int(sys.argv[2])): threading.Thread(target=load).start()
write("starved/output", "x" * (80 << 20))`)
	must(t, greedy.Start())
	defer func() {
		close(starved.served)
		must(t, greedy.Wait())
	}()
	for _, waiting := range []chan struct{}{starved.reads, starved.writes} {
		for range cap(waiting) {
			<-waiting
		}
	}

	must(t, python(`write("other/copy", read("other/input"))`).Run())
	job, reader := openNode(t, cell), paths.NewPrefetchReader(slog.New(slog.DiscardHandler))
	defer job.Close(t.Context())
	defer reader.Close()
	found, err := job.Lookup(t.Context(), files.RootInode, "copy")
	must(t, err)
	from, err := job.OpenFound(t.Context(), found, false)
	must(t, err)
	to, err := job.CreateFile(t.Context(), files.RootInode, "second copy", 0o644, node.Creator{})
	must(t, err)
	piece := make([]byte, 1<<20)
	for off := 0; off < int(found.Size); off += len(piece) {
		_, readErr := reader.ReadAt(t.Context(), from, piece, int64(off))
		_, writeErr := to.Append(t.Context(), piece)
		must(t, errors.Join(readErr, writeErr))
	}
	must(t, to.Close(t.Context()))
	must(t, python(`assert read("other/second copy") == read("other/input")`).Run())
}
