package meta

import (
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
	File string // the backup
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
	about, snapshot, done, err := openBackup(r.File)
	if err != nil {
		return about, errs.Wrap(err, op)
	}
	defer done()
	st, err := restored(about, snapshot)
	if err != nil {
		return about, errs.Wrap(err, op)
	}
	if err := dead(ctx, cfg, about, st.View(), r.Cell, r.Gone); err != nil {
		return about, errs.Wrap(err, op)
	}
	if !r.Yes {
		return about, errs.New(errs.InvalidArgument, op, "all that happened in cell %016x since %s would be forgotten",
			about.Cell, time.Unix(int64(about.AtUnix), 0).UTC().Format(time.DateTime)).
			WithHint("be sure that all its metadata servers are lost for ever, then add --yes")
	}
	fs, err := cfg.open()
	if err != nil {
		return about, errs.Wrap(err, op)
	}
	err = replica.Plant(replica.Options{ID: cfg.Advertise, FS: fs, Machine: server.NewMachine(nil), Logger: cfg.Logger, Timing: cfg.Raft},
		about.Applied+1, st.Snapshot())
	return about, errs.Wrap(err, op)
}

func openBackup(file string) (about backup.About, snapshot io.Reader, done func(), err error) {
	f, err := os.Open(file)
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

// restored is the state of a backup, with nothing under way in it.
func restored(about backup.About, snapshot io.Reader) (*state.State, error) {
	st, err := state.Restore(snapshot)
	if err != nil {
		return nil, err
	}
	if id := st.View().Cell().ID; id != layout.CellID(about.Cell) || st.View().Applied() != about.Applied {
		return nil, errs.New(errs.Corrupt, "", "it says that it is of cell %016x at entry %d, and holds cell %016x at %d",
			about.Cell, about.Applied, uint64(id), st.View().Applied())
	}
	return st, st.Apply(about.Applied+1, state.RestoreCell{AtUnixMs: uint64(time.Now().UnixMilli())}).Err
}
