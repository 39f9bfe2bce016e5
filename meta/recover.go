package meta

import (
	"context"
	"fmt"

	"strake/internal/errs"
	"strake/internal/vfs"
	"strake/meta/backup"
	"strake/meta/replica"
	"strake/meta/server"
)

// Recover is like Restore, but reads the directory of a stopped metadata server, which r.File names.
// Use it when a majority of the servers is permanently lost, or when all addresses changed at once. The
// others may have continued without this server, so its state is treated like a backup. The old
// directory is fenced: it can be recovered again, but not served.
func Recover(ctx context.Context, cfg Config, r Restoration) (backup.About, error) {
	const op = "recover the metadata"
	machine := server.NewMachine(nil)
	last, err := replay(cfg, r.File, machine)
	if err != nil {
		return backup.About{}, errs.Wrap(err, "%s from %s", op, r.File)
	}
	about := backup.About{Cell: uint64(machine.View().Cell().ID), Applied: last.Index, Members: last.Members}
	since := fmt.Sprintf("log entry %d of term %d", last.Index, last.Term)
	if err := r.initDirectory(ctx, cfg, about, machine, since); err != nil {
		return about, errs.Wrap(err, op)
	}
	fs, err := vfs.NewOS(r.File)
	if err == nil {
		err = writeFence(fs, fmt.Sprintf("cell %x was recovered from it into %s", about.Cell, cfg.Dir))
	}
	return about, errs.Wrap(err, "the metadata was recovered into %s, but %s must never be served again", cfg.Dir, r.File)
}

// replay loads the state in a server's directory into machine.
func replay(cfg Config, dir string, machine *server.Machine) (last replica.Replayed, err error) {
	fs, err := vfs.NewOS(dir)
	if err != nil {
		return last, errs.As(err, errs.NotFound, "open the directory")
	}
	last, err = replica.Replay(replica.Options{FS: fs, Machine: machine, Logger: cfg.Logger, Timing: cfg.Raft})
	switch {
	case errs.KindOf(err) == errs.Busy:
		return last, errs.New(errs.Conflict, "", "its server is running").WithHint("if a majority of the metadata servers is permanently lost, stop the remaining ones")
	case errs.KindOf(err) == errs.Corrupt: // replace its hint, which advises rejoining with an empty directory
		return last, errs.New(errs.Corrupt, "", "%v", err).WithHint("use another server's directory, or a backup")
	case err == nil && machine.View().Cell().ID == 0:
		return last, errs.New(errs.InvalidArgument, "", "it holds no cell")
	}
	return last, err
}
