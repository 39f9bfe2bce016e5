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
	// Cell lists further places where the cell's metadata servers may be, besides those that the backup names. It
	// holds addresses or an etcd URL, and may be empty.
	Cell string
	// Gone lists the addresses that need not respond, because their servers are permanently lost. AnyChunkServer
	// stands for all chunk servers.
	Gone []string
	Yes  bool // confirms the restore
}

// Restore initializes cfg.Dir from a backup, as the directory of the cell's only metadata server, cfg.Advertise. The
// directory must be new or empty. Restore fails unless the old cell is known to be gone. A metadata server counts as
// gone if it refuses connections, or if it does not respond and is listed in Gone. The backup's chunk servers are
// asked for further metadata servers. Without Yes, Restore only reports what would be lost. Errors: Conflict,
// Corrupt, InvalidArgument.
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
	return about, errs.Wrap(r.initDirectory(ctx, cfg, about, machine, since), op)
}

// initDirectory initializes cfg.Dir so that a lost cell restarts from an older state. since describes the
// point after which changes are lost.
func (r Restoration) initDirectory(ctx context.Context, cfg Config, about backup.About, machine *server.Machine, since string) error {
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

// restored loads the state in a backup.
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
