package exportcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/node/export"
	"strake/node/export/attach"
)

// A daemon that is stopped while its device is in use leaves the device paused: I/O waits for the next
// daemon. The systemd unit strake-attach@.service sets unitVariable, which makes the daemon exit with
// exitPaused in that case, and the unit then restarts it. Otherwise a SIGTERM that did not come from
// systemd would leave the device paused.
const (
	unitVariable = "_STRAKE_ATTACH_UNIT"
	exitPaused   = 75 // EX_TEMPFAIL
)

func (a *app) attachCommand() *cobra.Command {
	var disk export.Options
	var driver, onFull string
	var foreground bool
	c := &cobra.Command{
		Use:   "attach NAME[@SNAPSHOT]",
		Short: "make a volume a block device of this machine",
		Long: `Makes a volume a block device, links /dev/strake/NAME to it, and prints the device once it
works. A daemon in the background serves it until "strake detach". Snapshots and tags are
read-only. It needs root.

If the daemon of a ublk or nbd device dies, I/O pauses. Run the same command again to resume it.

To attach a volume that is named ls, write "strake attach -- ls".`,
		Example: `  strake attach train
  strake attach weights@v3 --class inference`,
		Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{"", "auto", "ublk", "nbd", "loop"}, driver) {
				return cli.Usagef("--driver %q is not one of ublk, nbd and loop", driver)
			}
			names, err := exportNames(args)
			if err != nil {
				return err
			}
			o := attach.Options{Name: names[0], ReadOnly: disk.ReadOnly, Force: disk.Force, Class: a.Config.ProcessClass(), Job: a.Config.Job, IOTimeout: disk.IOTimeout, OnFull: onFull}
			if driver != "auto" {
				o.Driver = driver
			}
			if _, err := attach.Local(nil).Driver(o.Driver); err != nil {
				return errs.Wrap(err, "attach %s", o.Name)
			}
			if foreground || cli.InBackground() {
				return a.WithTrace(func(trace *client.Trace) error { return a.serveDevice(cmd.Context(), o, trace) })
			}
			return a.attachInBackground(cmd.Context(), o)
		},
	}
	c.Flags().StringVar(&driver, "driver", "", "ublk, nbd or loop (default: the first of these that the kernel has)")
	c.Flags().BoolVar(&foreground, "foreground", false, "serve the device in this process, as a service manager expects")
	diskFlags(c, &disk)
	onFullFlag(c, &onFull)
	c.Flag("io-timeout").Usage = "fail a request that has waited this long for servers or space (default: wait)"
	c.AddCommand(a.attachListCommand())
	return c
}

// attachInBackground starts the daemon, unless one already serves what is asked for.
func (a *app) attachInBackground(ctx context.Context, o attach.Options) error {
	now, err := a.findAttachment(o.Name)
	if err != nil || now.PID == 0 {
		return a.StartBackground(ctx)
	}
	if a.Tracing() {
		return errs.New(errs.Busy, "attach "+o.Name, "it is already attached, and a trace can only begin with the daemon").
			WithHint("run `strake detach %s` first, or trace the device with blktrace", o.Name)
	}
	return a.WithVolume(ctx, "attach", o.Name, func(ctx context.Context, cell *client.Cell) error {
		if err := attach.Local(nil).Verify(ctx, cell, now, o); err != nil {
			return errs.Wrap(err, "attach %s", o.Name)
		}
		a.Infof("%s is already attached", now.Name)
		return a.printAttached(now)
	})
}

// serveDevice is the main function of the attach daemon.
func (a *app) serveDevice(ctx context.Context, o attach.Options, trace *client.Trace) error {
	if err := a.FindCell(ctx, o.Name); err != nil {
		return err
	}
	host := attach.Local(a.Logger())
	unprotected := prepareBlockDaemon()
	cfg := a.ClientConfig()
	cfg.Waiting, cfg.Trace = a.Waiting, trace
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	d, err := host.Start(ctx, cell, o)
	if err != nil {
		return withTakeoverHint(err) // the cell stays open: a device that was resumed must pause, not fail
	}
	if err := errors.Join(a.printAttached(d.Attachment()), cli.AnnounceReady(host.LogPath(d.Attachment().Name))); err != nil {
		host.Logger.Warn("reporting the device failed", "err", err)
	}
	a.warnUnprotected(unprotected)
	if err = d.Run(ctx); errors.Is(err, attach.ErrPaused) {
		host.Logger.Warn("the device is in use; its I/O waits until the volume is attached again", "volume", o.Name)
		if os.Getenv(unitVariable) != "" {
			a.Exit = exitPaused
		}
		return nil
	}
	return errors.Join(errs.Wrap(err, "detach %s", o.Name), cell.Close())
}

// printAttached prints the device alone, so that a script can capture it.
func (a *app) printAttached(at attach.Attachment) error {
	return a.Print(at, func(w io.Writer) { fmt.Fprintln(w, at.Device) })
}

func (a *app) attachListCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "ls",
		Short:   "list the volumes attached to this machine",
		Example: "  strake attach ls",
		Args:    cli.ExactArgs(0),
		RunE: func(*cobra.Command, []string) error {
			list, err := attach.Local(nil).List()
			if err != nil {
				return err
			}
			return a.Print(cli.OrEmpty(list), func(w io.Writer) { printAttachments(w, list) })
		},
	}
	a.DeferConfigError(c) // this command needs no configuration
	return c
}

func printAttachments(w io.Writer, list []attach.Attachment) {
	var rows [][]string
	for _, at := range list {
		pid := "-"
		if at.PID != 0 {
			pid = fmt.Sprint(at.PID)
		}
		rows = append(rows, []string{listedName(at), at.Device, at.Driver, layout.SizeText(uint64(at.Size)), accessText(at.ReadOnly), at.State, pid})
	}
	cli.Table(w, []string{"NAME", "DEVICE", "DRIVER", "SIZE", "MODE", "STATE", "PID"}, rows)
	for _, at := range list {
		for _, text := range []string{at.Problem, at.NoSpace, at.Warning} {
			if text != "" {
				cli.Hanging(w, "! "+listedName(at)+": ", text)
			}
		}
	}
}

func (a *app) detachCommand() *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use:   "detach NAME|DEVICE",
		Short: "remove the block device of an attached volume",
		Long: `Makes all writes durable, removes the device and releases the volume. It refuses a device
that is mounted or open. It needs root.`,
		Example: "  strake detach train",
		Args:    cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := a.detachTarget(args[0])
			if err != nil {
				return err
			}
			was, err := attach.Local(a.Logger()).Detach(cmd.Context(), name, force)
			if err != nil {
				return err
			}
			result := map[string]string{"name": was.Name, "device": was.Device, "previous_state": was.State}
			return a.Print(result, func(w io.Writer) {
				fmt.Fprintf(w, "detached %s from %s\n", listedName(was), was.Device)
				if was.State != attach.Attached {
					a.Infof("warning: the device was %s, so writes that were not flushed may be lost; check the file system", was.State)
				}
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "remove the device even if it is in use or servers are unreachable; writes that were not flushed may be lost")
	a.DeferConfigError(c) // a broken configuration must not keep a device attached
	return c
}

// prepareBlockDaemon protects a process that the kernel needs in order to write back
// dirty pages. Each step needs a privilege, and the device works without it.
func prepareBlockDaemon() error {
	signal.Ignore(syscall.SIGPIPE)
	err := os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0)
	// The process's own allocations must not wait for writeback to its device.
	if _, _, errno := syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_IO_FLUSHER, 1, 0); errno != 0 {
		err = errors.Join(err, os.NewSyscallError("PR_SET_IO_FLUSHER", errno))
	}
	return err
}

func (a *app) warnUnprotected(err error) {
	if err != nil {
		a.Logger().Warn("the daemon may be killed or stall when memory is short", "err", err, "hint", "give it CAP_SYS_RESOURCE")
	}
}
