package datasetcmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/node/remount"
)

const remountHelp = `Replace the process of a mount by this program, as after an upgrade. Programs that use the mount
see a short pause, and keep their open files, maps and locks. The mount keeps its flags and its
process ID, and reads the configuration and the certificate again.

The mount first checks that this program can open what is mounted. If it cannot, the mount goes on
as before. Root can restart any mount, and other users their own.`

// remounted is one result of strake remount.
type remounted struct {
	Name string `json:"name"`
	Dir  string `json:"dir"`
	remount.Result
	Error string `json:"error,omitempty"`
}

func (a *app) remountCommand() *cobra.Command {
	var all, outdated bool
	c := &cobra.Command{
		Use: "remount DIR... | --all", Short: "restart or upgrade mounts under the programs that use them", Long: remountHelp,
		Example: "  strake remount /mnt/runs\n  strake remount --all", Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, dirs []string) error {
			if all == (len(dirs) > 0) {
				return cli.Usagef("name the directories of the mounts, or give --all")
			}
			mounts, err := selectMounts(dirs)
			if err != nil {
				return err
			}
			return a.restartMounts(cmd.Context(), mounts, outdated)
		},
	}
	c.Flags().BoolVar(&all, "all", false, "restart all mounts on this machine, or without root your own")
	c.Flags().BoolVar(&outdated, "outdated", false, "leave a mount alone if it runs this program already")
	return c
}

// selectMounts returns the mounts on the given directories. If dirs is empty, it returns all mounts that
// the user may restart. It returns each once, even if it is on several directories.
func selectMounts(dirs []string) (selected []remount.Mount, _ error) {
	mounts, err := remount.Mounts()
	if err != nil {
		return nil, err
	}
	add := func(m remount.Mount) {
		if !slices.ContainsFunc(selected, func(other remount.Mount) bool { return other.Device == m.Device }) {
			selected = append(selected, m)
		}
	}
	for _, m := range mounts {
		if len(dirs) == 0 && (os.Geteuid() == 0 || m.User == os.Geteuid()) {
			add(m)
		}
	}
	for _, dir := range dirs {
		m, found := remount.At(mounts, mountPointOf(dir))
		if !found {
			return nil, errs.New(errs.NotFound, "remount "+dir, "no dataset or file system is mounted there, so no mount was restarted").WithHint("`findmnt -t fuse.strake` lists the mounts")
		}
		add(m)
	}
	return selected, nil
}

// mountPointOf returns a directory as the mount table would name it. If dir itself cannot be resolved, it
// resolves only the parent, because FUSE denies even root access to another user's mount.
func mountPointOf(dir string) string {
	dir, _ = filepath.Abs(dir) // If that fails, no mount is found.
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		return resolved
	}
	if parent, err := filepath.EvalSymlinks(filepath.Dir(dir)); err == nil {
		return filepath.Join(parent, filepath.Base(dir))
	}
	return dir
}

// restartMounts restarts the mounts one at a time, and continues after a failure.
func (a *app) restartMounts(ctx context.Context, mounts []remount.Mount, outdated bool) error {
	program, err := os.Executable()
	if err != nil {
		return errs.As(err, errs.Unavailable, "find the strake program")
	}
	results := []remounted{}
	for _, m := range mounts {
		r := remounted{Name: m.Name, Dir: m.Dir}
		r.Result, err = remount.Restart(ctx, m, remount.Request{Program: program, IfOutdated: outdated})
		if ctx.Err() != nil {
			return err
		}
		switch {
		case err != nil:
			r.Error, a.Exit = err.Error(), cli.ExitFailed
			a.PrintError(errs.Wrap(err, "remount %s", m.Dir), a.JSON())
		case a.JSON():
		case r.Unchanged:
			fmt.Fprintf(a.Out, "%s on %s runs this program already\n", r.Name, r.Dir)
		default:
			fmt.Fprintf(a.Out, "restarted %s on %s with strake %s\n", r.Name, r.Dir, r.Version)
		}
		results = append(results, r)
	}
	return a.Print(results, func(w io.Writer) {
		if len(results) == 0 {
			fmt.Fprintln(w, "nothing is mounted")
		}
	})
}
