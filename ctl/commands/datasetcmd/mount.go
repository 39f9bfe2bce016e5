package datasetcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/files/fusemount"
	filesmount "strake/files/mount"
	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/node/agent"
	"strake/node/datasetmount"
	"strake/node/remount"
	"strake/proto/agent/agentclient"
)

const mountHelp = `Mount a file system (NAME) for reading and writing, or read-only its snapshot or a dataset,
and return once it works. DIR is created if it does not exist.
"umount DIR" ends the mount; without root, "fusermount3 -u DIR" does. It needs /dev/fuse, and
root or fusermount3.

With --subdir PATH, or NAME:/PATH, the mount shows only that directory, and follows it if it is
renamed. That is not a security boundary: the same credentials can mount all the rest.

If an agent for the cell is running, a dataset is read through it and shares the node cache.
It reads from the cell directly if there is none, if that is some program's private agent,
or if the agent has neither a cache nor metrics and the user's own rights are enough.
A file system is read through the node cache whenever there is one.
During an outage programs wait, unless --io-timeout is given.

A mount in the background has a standby process, which takes over if the mount's process
crashes. "strake remount" upgrades a mount while it is in use.`

type mountOptions struct {
	name, root, dir, class         string
	timeout, cacheNames            time.Duration
	readAhead                      cli.Size
	foreground, direct, allowOther bool
	readOnly, salvage              bool

	user    mountUser
	table   fusemount.TableOptions
	process *remount.Process // nil if no other process can take the mount over
}

// mounted is the result of strake mount.
type mounted struct {
	Name  string `json:"name"`
	Path  string `json:"path,omitempty"` // the subdirectory that is mounted
	Dir   string `json:"dir"`
	Files int64  `json:"files"`
	Agent bool   `json:"agent"` // the mount uses an agent
	// Direct says that the data comes straight from the cell. If Agent is also set, the agent gets only the
	// stall reports.
	Direct bool `json:"direct"`
	// FileSystem says that the mount is of a file system or its snapshot, not a dataset. Files then counts
	// all names.
	FileSystem bool   `json:"file_system,omitempty"`
	PID        int    `json:"pid"`
	Log        string `json:"log,omitempty"`
}

func (a *app) mountCommand() *cobra.Command {
	var o mountOptions
	var user, subdir string
	c := &cobra.Command{
		Use: "mount NAME[@TAG[/PATH]] DIR", Short: "mount a file system, or a dataset as a read-only directory tree", Long: mountHelp, Args: cli.ExactArgs(2),
		Example: "  strake mount runs /mnt/runs\n  strake mount runs /mnt/llama --subdir models/llama\n  strake mount imagenet@v1 /mnt/imagenet\n  strake mount imagenet@v1/train /mnt/train\n  umount /mnt/imagenet",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if o.name, o.root, err = mountName(args[0]); err != nil {
				return err
			}
			if subdir == "" && cmd.Flags().Changed("subdir") { // An unset variable must not expose everything.
				return cli.Usagef("--subdir is empty: give a path, or / for the top directory")
			}
			o.root = strings.Trim(o.root+"/"+subdir, "/")
			if o.timeout < 0 {
				return cli.Usagef("--io-timeout must not be negative")
			}
			if o.cacheNames < 0 || o.cacheNames > filesmount.MaxCacheNames {
				return cli.Usagef("--cache-names must be between 0 and 1h")
			}
			if o.readAhead == 0 && cmd.Flags().Changed("read-ahead") {
				return cli.Usagef("--read-ahead must be at least 4KiB, which reads nothing ahead")
			}
			if o.readAhead > 128<<10 && os.Geteuid() != 0 && !cli.InBackground() {
				a.Warnf("without root, --read-ahead is at most 128KiB")
			}
			if o.user, err = parseMountUser(user); err != nil {
				return err
			}
			o.dir = args[1]
			if !cmd.Flags().Changed("allow-other") {
				o.allowOther = os.Geteuid() == 0 && user == ""
			}
			if !o.foreground && !cli.InBackground() {
				return a.startMountProcess(cmd.Context(), o)
			}
			return a.runMount(cmd.Context(), o)
		},
	}
	f := c.Flags()
	f.BoolVar(&o.foreground, "foreground", false, "keep running until it is unmounted; a signal unmounts it")
	f.StringVar(&user, "user", "", "UID:GID[,GID...]: root mounts for this user, whose rights and tenant apply, and who owns a dataset's files")
	f.StringVar(&subdir, "subdir", "", "mount only this directory of the file system, snapshot or dataset")
	f.BoolVar(&o.direct, "direct", false, "read from the cell even if an agent is running")
	f.BoolVar(&o.allowOther, "allow-other", false, "let other users use the files as their modes permit (default: only if root mounts without --user)")
	f.BoolVar(&o.readOnly, "read-only", false, "refuse changes to a file system")
	f.BoolVar(&o.salvage, "salvage", false, "mount what is left of a file system or snapshot whose index is damaged, read-only")
	f.DurationVar(&o.cacheNames, "cache-names", 0, "let the kernel cache a file system's names and attributes for this long, such as 1s; an open still sees every closed file's content (default: the kernel caches no name)")
	f.StringVar(&o.class, "class", "", "class of its I/O (default: the volume's)")
	f.DurationVar(&o.timeout, "io-timeout", 0, "fail the mounting, or a read, once it has waited this long (default: wait)")
	f.Var(&o.readAhead, "read-ahead", "what the kernel reads ahead, and around each page fault, in steps of 4KiB: 1MiB for models, 16KiB for random access to mapped files; without this flag, a dataset that is mostly model files gets 1MiB (default 256KiB)")
	// These two are for the mount helper.
	f.StringVar(&o.table.Source, "source", "", "name of the mount in the mount table")
	f.BoolVar(&o.table.NoExec, "noexec", false, "refuse to execute its files")
	f.Lookup("source").Hidden, f.Lookup("noexec").Hidden = true, true
	cli.JobFlag(c)
	return c
}

// mount opens the dataset within the timeout, and serves it.
func (a *app) mount(ctx context.Context, o mountOptions) error {
	// A direct connection to the cell keeps its context for the life of the mount, so that context cannot
	// have a deadline. Instead, it is canceled if the open times out. Calling opened disarms that
	// cancellation, and reports whether the open finished in time.
	mountCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	openCtx, opened := ctx, func() bool { return true }
	if o.timeout > 0 && !o.takesOver() {
		var stop func()
		openCtx, stop = iotimeout.With(ctx, o.timeout)
		defer stop()
		mountCtx = iotimeout.Share(mountCtx, openCtx)
		opened = context.AfterFunc(openCtx, cancel)
	}
	serving := false
	serveDataset := func(d *dataset.Dataset, content string, from source, direct bool) error {
		if err := o.verify(content); err != nil {
			return err
		}
		_, viaAgent := from.(*agent.Shared)
		top, err := d.Resolve(openCtx, o.root)
		serving = err == nil && opened()
		if !serving {
			return cmp.Or(err, openCtx.Err())
		}
		return a.serve(ctx, d, from, o, mounted{Name: o.name, Path: top.Name, Files: top.Files, Agent: viaAgent, Direct: direct, PID: os.Getpid()})
	}
	var err error
	switch {
	case o.salvage:
		err = errs.New(errs.InvalidArgument, "mount "+o.name, "--salvage is for a file system, and there is none of this name").
			WithHint("`strake fs ls` lists them; `strake volume export --salvage` saves what is left of a volume or a dataset")
	case strings.Contains(o.name, "@"):
		err = a.openForMount(openCtx, mountCtx, o, serveDataset)
	default:
		_, _, err = splitName(o.name)
	}
	if !serving && errs.KindOf(err) == errs.InvalidArgument { // it is not a dataset
		err = a.mountFileSystem(ctx, mountCtx, o, err, func() bool { serving = opened(); return serving })
	}
	if !serving && openCtx.Err() == context.DeadlineExceeded {
		return errs.As(err, errs.Deadline, "mount %s: timed out after %v", o.name, o.timeout)
	}
	return err
}

// source is the agent or the cell that a mount reads from.
type source interface{ ReportStall(time.Duration) }

// serveFunc serves a dataset. content is the same for two datasets only if they have the same bytes.
type serveFunc func(_ *dataset.Dataset, content string, _ source, direct bool) error

// openForMount opens the dataset through an agent if there is one, and runs f. ctx bounds an open through
// an agent, and mountCtx bounds a direct connection.
func (a *app) openForMount(ctx, mountCtx context.Context, o mountOptions, f serveFunc) error {
	if !o.direct && !a.Tracing() { // --trace can record only this process's own client
		volume, _, _ := strings.Cut(o.name, "@")
		if err := a.FindCell(ctx, volume); err != nil {
			return err
		}
		options := agentclient.Options{Cell: a.Config.Cell, AnyCell: !a.CellChosen(), Job: cmp.Or(a.Config.Job, "mount"), Class: o.class,
			SkipPrivate: true, WaitForAgent: true, Logger: a.Logger().With("dataset", o.name), MountRelease: a.Program.Version}
		switch shared, err := agent.OpenShared(ctx, a.NameForAgent(o.name), options); {
		case err == nil: // the process ends with the mount, which closes the connections
			if d, cell := a.bypassAgent(ctx, shared, o.name); d != nil {
				defer a.Release(mountCtx, cell.Close)
				return f(d, shared.ContentID(), shared, true)
			}
			d, err := dataset.Open(ctx, shared, dataset.Options{Name: o.name, CacheBytes: indexCacheBytes})
			if err != nil {
				return err
			}
			a.WarnOfAgentsRDMA()
			return f(d, shared.ContentID(), shared, false)
		case !errors.Is(err, agentclient.ErrNoAgent):
			return err
		}
	}
	a.WaitForServers = true
	return a.withDatasetVolume(mountCtx, o.name, o.class, func(_ context.Context, cell *client.Cell, vol *client.Volume, d *dataset.Dataset) error {
		at := vol.Position()
		// An agent uses the same content ID.
		return f(d, fmt.Sprintf("%s-%d-%d-%d", cell.ID(), at.Volume, at.Seq, vol.Size()), cell, true)
	})
}

// directTimeout is how long a mount tries to reach the cell directly, bypassing its agent. The cell may be
// unreachable from the mount, for example in a container.
const directTimeout = 2 * time.Second

// bypassAgent opens the agent's dataset directly. It returns nil if the reads must go through the agent.
func (a *app) bypassAgent(ctx context.Context, shared *agent.Shared, name string) (*dataset.Dataset, *client.Cell) {
	timeout := directTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cfg := a.ClientConfig()
	cfg.Waiting, cfg.WaitForServers = a.Waiting, true
	cell, vol, err := shared.OpenDirect(ctx, cfg)
	if err != nil {
		return nil, nil
	}
	d, err := dataset.Open(ctx, vol, dataset.Options{Name: name, CacheBytes: indexCacheBytes})
	if err != nil {
		_ = cell.Close() // nothing was written, so an error loses nothing
		return nil, nil
	}
	return d, cell
}

// serve mounts d, and returns when it is unmounted or a signal arrives.
func (a *app) serve(ctx context.Context, d *dataset.Dataset, from source, o mountOptions, result mounted) error {
	source := path.Join(result.Name, result.Path)
	log := a.Logger().With("dataset", o.name)
	var m *datasetmount.Mount
	ownerOnly := o.user.ids != nil && !o.allowOther
	options := datasetmount.Options{Name: source, Root: o.root, Timeout: o.timeout, ReadAhead: int64(o.readAhead),
		AllowOther: o.allowOther || ownerOnly, OwnerOnly: ownerOnly, Logger: log, Stalls: from, Connection: o.connection()}
	err := o.user.asRoot(func() (err error) {
		m, err = datasetmount.Start(d, o.dir, options)
		return err
	})
	if err != nil {
		return err
	}
	return a.keepMounted(ctx, m, source, o, result)
}
