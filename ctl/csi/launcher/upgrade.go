package launcher

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
	"strake/node/executable"
)

// offerDelay is how long a node plugin waits before it offers its program again.
var offerDelay = task.Backoff{First: time.Second, Max: 10 * time.Minute}

// Offer asks a launcher and its mounts to switch to a program. It retries until all of them have switched,
// or ctx ends. It gives up at once if the launcher does not accept upgrades.
func Offer(ctx context.Context, l Launcher, program string, log *slog.Logger) {
	for try := 1; ; try++ {
		err := offerOnce(ctx, l, program)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			log.Info("the launcher's mounts run the node plugin's program")
			return
		case errors.Is(err, errs.InvalidArgument):
			log.Warn("the launcher keeps its own program; to upgrade it, drain the node and delete its pod", "err", err)
			return
		}
		log.Warn("the launcher's mounts do not all run the node plugin's program yet", "err", err)
		if task.Real.Sleep(ctx, offerDelay.Delay(try)) != nil {
			return
		}
	}
}

func offerOnce(ctx context.Context, l Launcher, program string) error {
	file, err := os.Open(program)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return l.Launch(ctx, Request{Verb: Upgrade, ProgramSize: info.Size(), Program: file})
}

// Upgradable returns a launcher that runs the program at a path, and replaces it on request. Until the first upgrade, the path is a
// link to l's program. If another user could replace the program there, the launcher does not accept upgrades.
func (l Local) Upgradable(path string) (Local, error) {
	path, err := filepath.Abs(path)
	if err == nil && !protect(path) {
		l.Logger.Warn("the launcher keeps its own program, because another user could replace that of --program", "program", path)
		return l, nil
	}
	if err == nil {
		err = os.Symlink(l.Program, path)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) { // A launcher that restarts keeps its upgrades.
		return l, errs.As(err, errs.Unavailable, "prepare the program %s", path)
	}
	l.Program, l.upgradable = path, true
	return l, nil
}

// protect removes other users' write permission from the directory of a program, because kubelet makes an
// emptyDir writable for all. It returns false if they could replace the program even so.
func protect(program string) bool {
	dir := filepath.Dir(program)
	info, err := os.Stat(dir)
	if err != nil {
		return true // Creating the link reports that.
	}
	if info.Mode()&fs.ModeSticky != 0 { // It is meant to be shared, and any user could create the file first.
		return false
	}
	if isEmptyDir := info.Mode().Perm() == 0o777; isEmptyDir {
		_ = os.Chmod(dir, info.Mode()&^0o022) // The checks below notice a failure.
	}
	if _, err := os.Lstat(program); err != nil {
		return executable.Protected("/", dir)
	}
	return executable.Protected("/", program)
}

// upgrade installs a program, and restarts the mounts that run another.
func (l Local) upgrade(ctx context.Context, program io.Reader) error {
	if !l.upgradable {
		return errs.New(errs.InvalidArgument, "upgrade the launcher", "it was started without --program, or with an unsafe one")
	}
	if err := l.install(ctx, program); err != nil {
		return errs.As(err, errs.Unavailable, "install %s", l.Program)
	}
	return errs.As(l.run(ctx, "remount", "--outdated", "--all"), errs.Unavailable, "restart the mounts")
}

// install replaces the program in one step, if the new one differs and runs.
func (l Local) install(ctx context.Context, program io.Reader) error {
	file, err := os.CreateTemp(filepath.Dir(l.Program), ".offered-")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	_, err = io.Copy(file, program)
	if err := errors.Join(err, file.Chmod(0o755), file.Sync(), file.Close()); err != nil {
		return err
	}
	if executable.SameContent(file.Name(), l.Program) {
		return nil
	}
	offered := l
	offered.Program = file.Name()
	if err := offered.run(ctx, "version"); err != nil {
		return err
	}
	l.Logger.Info("the launcher changes to the node plugin's program")
	return os.Rename(file.Name(), l.Program)
}

// catchUp restarts a new mount if the program was upgraded while the mount was starting, because that
// upgrade may have missed it. before describes the program's file when the mount started.
func (l Local) catchUp(ctx context.Context, dir string, before fs.FileInfo) {
	now, err := os.Stat(l.Program)
	if !l.upgradable || err != nil || os.SameFile(before, now) {
		return
	}
	if err := l.run(ctx, "remount", "--outdated", "--", dir); err != nil {
		l.Logger.Warn("a new mount keeps the former program", "dir", dir, "err", err)
	}
}
