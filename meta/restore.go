package meta

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/backup"
	"strake/meta/replica"
	"strake/meta/server"
	"strake/meta/state"
)

// Restoration says what is restored.
type Restoration struct {
	File string // the backup; for Recover, a server's directory
	// From, if set, supplies the backup in place of File. Only the backup is read from
	// it, so it may be a pipe or a block device.
	From io.Reader
	// Cell is where the cell's metadata servers may be, beside those that the backup
	// names: addresses, or an etcd URL; empty: nowhere else.
	Cell string
	// Gone are addresses that need not answer, because what was there is lost for
	// ever; AnyChunkServer is all chunk servers.
	Gone []string
	Yes  bool // do it
}

// Restore makes cfg.Dir, which must be new or empty, the directory of a cell's only
// metadata server, cfg.Advertise, out of a backup. It is refused unless the cell is
// known to be gone: a metadata server that refuses connections is, one that says
// nothing is when Gone names it. The backup's chunk servers are asked for others.
// Without Yes it only tells what would be forgotten. Errors: Conflict, Corrupt,
// InvalidArgument.
func Restore(ctx context.Context, cfg Config, r Restoration) (backup.About, error) {
	const op = "restore the metadata"
	about, snapshot, done, err := r.openBackup()
	if err != nil {
		return about, errs.Wrap(err, op)
	}
	defer done()
	machine, err := restored(about, snapshot)
	if err != nil {
		return about, errs.Wrap(err, op)
	}
	since := time.Unix(int64(about.AtUnix), 0).UTC().Format(time.DateTime)
	return about, errs.Wrap(r.plant(ctx, cfg, about, machine, since), op)
}

// plant begins a cell that is gone anew, from a state that knows nothing since some moment.
func (r Restoration) plant(ctx context.Context, cfg Config, about backup.About, machine *server.Machine, since string) error {
	if err := checkReachable(cfg.Advertise); err != nil {
		return err
	}
	if err := machine.Resume(about.Applied+1, time.Now()); err != nil {
		return err
	}
	view := machine.View()
	if err := checkCellIsGone(ctx, cfg, about, view, r.Cell, r.Gone); err != nil {
		return err
	}
	if !r.Yes {
		return errs.New(errs.InvalidArgument, "", "all changes to cell %016x since %s would be lost", about.Cell, since).
			WithHint("make sure that none of its metadata servers ever runs again on its old directory, then add --yes")
	}
	fs, err := cfg.open()
	if err != nil {
		return err
	}
	return replica.Plant(replica.Options{ID: cfg.Advertise, FS: fs, Machine: machine, Logger: cfg.Logger, Timing: cfg.Raft},
		view.Applied(), view.Snapshot())
}

func (r Restoration) openBackup() (about backup.About, snapshot io.Reader, done func(), err error) {
	if r.From != nil {
		b, err := backup.Load(bufio.NewReaderSize(r.From, 1<<20), state.SkipSnapshot)
		if err == nil {
			about, snapshot, err = backup.Open(bytes.NewReader(b), int64(len(b)))
		}
		return about, snapshot, func() {}, err
	}
	f, err := os.Open(r.File)
	if err != nil {
		return about, nil, nil, errs.As(err, errs.NotFound, "read the backup")
	}
	info, err := f.Stat()
	if err == nil {
		about, snapshot, err = backup.Open(f, info.Size())
	}
	if err != nil {
		f.Close()
		return about, nil, nil, err
	}
	return about, snapshot, func() { f.Close() }, nil
}

// restored is the state of a backup.
func restored(about backup.About, snapshot io.Reader) (*server.Machine, error) {
	machine := server.NewMachine(nil)
	if err := machine.Restore(snapshot); err != nil {
		return nil, err
	}
	if view := machine.View(); view.Cell().ID != layout.CellID(about.Cell) || view.Applied() != about.Applied {
		return nil, errs.New(errs.Corrupt, "", "its header names cell %016x at entry %d, but it contains cell %016x at %d",
			about.Cell, about.Applied, uint64(view.Cell().ID), view.Applied())
	}
	return machine, nil
}
