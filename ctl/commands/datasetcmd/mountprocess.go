package datasetcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"strake/ctl/cli"
	"strake/ctl/doctor"
	"strake/files/fusemount"
	"strake/files/mount"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/node/remount"
)

// startMountProcess starts a mount in the background. While autofs mounts a directory, it blocks every
// access to the directory from outside its own process group. So a mount that the mount(8) helper starts
// stays in the caller's process group until it has mounted.
func (a *app) startMountProcess(ctx context.Context, o mountOptions) error {
	if fromHelper := o.table.Source != ""; fromHelper {
		return a.StartBackgroundInGroup(ctx)
	}
	return a.StartBackground(ctx)
}

// runMount is the main function of a mount's process, and of any process that the mount starts to take over
// from it.
func (a *app) runMount(ctx context.Context, o mountOptions) (err error) {
	// With --salvage, another process might recover different files. With --trace, it would overwrite the trace.
	if !o.salvage && !a.Tracing() {
		options := remount.Options{Logger: a.Logger(), Version: a.Program.Version, StandbyEnv: a.PassConfigOn()}
		if cli.InBackground() {
			options.Log = func() string { return logPath(o.connection()) }
		}
		o.process, err = remount.Join(ctx, options)
	}
	if c := o.connection(); c != nil {
		c.Table = o.table
	}
	if err == nil {
		err = o.user.become()
	}
	if err == nil {
		err = a.mountWhenReachable(ctx, o)
	}
	if errors.Is(err, remount.ErrDone) {
		return nil
	}
	return explainAppArmor(err, doctor.Machine{})
}

// explainAppArmor replaces the hint of a mount that the kernel has denied to fusermount3, if AppArmor is the likely cause.
func explainAppArmor(err error, m doctor.Machine) error {
	if err == nil || !strings.Contains(err.Error(), "mount failed: Permission denied") || !m.ConfinesFusermount() {
		return err
	}
	return &errs.Error{Kind: errs.KindOf(err), Cause: err, Hint: "AppArmor confines fusermount3: " + doctor.FusermountRemedy}
}

// mountWhenReachable calls mount. A process that takes over an existing mount retries while the cell is
// down, because a new connection to the cell would otherwise time out.
func (a *app) mountWhenReachable(ctx context.Context, o mountOptions) error {
	if !o.takesOver() {
		return a.mount(ctx, o)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer o.process.KeepWaiting(ctx)()
	if err := a.serveInterim(ctx, o, cancel); err != nil {
		return err
	}
	backoff := task.Backoff{First: 100 * time.Millisecond, Max: 5 * time.Second}
	for try := 1; ; try++ {
		err := a.mount(ctx, o)
		switch {
		case err == nil || o.process.Serves():
			return err
		case ctx.Err() != nil: // A signal ends the mount, as at any other time.
			return o.user.asRoot(o.connection().Unmount)
		case errs.KindOf(err) != errs.Unavailable:
			return err
		case try == 1:
			a.Logger().Warn("the mount waits for the cell", "dir", o.connection().Dir(), "err", err)
		}
		_ = task.Real.Sleep(ctx, backoff.Delay(try)) // The next attempt notices a signal.
	}
}

// serveInterim handles the kernel's FUSE requests until the process has opened what is mounted. It calls
// abort if the mount ends before then.
func (a *app) serveInterim(ctx context.Context, o mountOptions, abort func()) error {
	options, err := mount.InterimOptions(o.connection().Ledger)
	if err != nil {
		return err
	}
	options.Timeout, options.Logger = o.timeout, a.Logger().With("dir", o.connection().Dir())
	abandoned := o.connection().ServeInterim(options)
	go func() {
		_ = task.Real.Wait(ctx, abandoned) // If ctx ends first, there is nothing left to abort.
		abort()
	}()
	return nil
}

// connection returns the FUSE connection through which another process can take over the mount, or nil.
func (o *mountOptions) connection() *fusemount.Connection {
	if o.process == nil {
		return nil
	}
	return o.process.Connection
}

// verify calls remount.Process.Verify. It does nothing if o.process is nil.
func (o *mountOptions) verify(content string) error {
	if o.process == nil {
		return nil
	}
	return o.process.Verify(content)
}

// takesOver reports whether this process takes over an existing mount. If the process exited, the programs
// that use the mount would lose it permanently.
func (o *mountOptions) takesOver() bool { return o.process != nil && o.process.TakesOver() }

// mountPoint is an active mount.
type mountPoint interface {
	Dir() string
	Done() <-chan struct{}
	Unmount() error
}

// keepMounted reports a mount, and returns when it is unmounted or a signal arrives.
func (a *app) keepMounted(ctx context.Context, m mountPoint, source string, o mountOptions, result mounted) error {
	if !o.takesOver() {
		cli.Detach() // The standby process must inherit the new session from setsid.
	}
	stop := func() {}
	if o.process != nil {
		stop = o.process.Keep(ctx)
	}
	if !o.takesOver() {
		a.announce(m, source, o, result)
	}
	select {
	case <-m.Done():
		stop()
		return nil
	case <-ctx.Done():
		stop()
		return o.user.asRoot(m.Unmount)
	}
}

func (a *app) announce(m mountPoint, source string, o mountOptions, result mounted) {
	result.Dir = m.Dir()
	if cli.InBackground() {
		result.Log = logPath(o.connection())
	}
	if result.Log == os.DevNull && o.connection().Serves(logFile()) {
		a.Warnf("the mount keeps no log, because %s lies on it; set XDG_CACHE_HOME to a local directory", logFile())
	}
	err := a.Print(result, func(w io.Writer) { fmt.Fprintf(w, "mounted %s on %s\n", source, m.Dir()) })
	if err := errors.Join(err, cli.AnnounceReady(result.Log)); err != nil {
		a.Logger().Warn("reporting the mount failed", "err", err)
	}
}

// logFile returns the file that this user's background mounts log to.
func logFile() string {
	cache, err := os.UserCacheDir()
	if err != nil {
		return os.DevNull
	}
	return filepath.Join(cache, "strake", "mount.log")
}

// logPath prepares and returns logFile, or the null device if the mount cannot use that file. c may be nil.
func logPath(c *fusemount.Connection) string {
	path := logFile()
	if c.Serves(path) {
		return os.DevNull
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return os.DevNull
	}
	return path
}
