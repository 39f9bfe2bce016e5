package volumecmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/ctl/hostio"
	"strake/internal/errs"
)

// exportOptions say what is copied out.
type exportOptions struct {
	offset, bytes  cli.Size
	all            bool // to the volume's end
	force, salvage bool
	checksum       checksumFlags
	class          string
}

func (a *app) volumeExport() *cobra.Command {
	var o exportOptions
	c := &cobra.Command{
		Use: "export NAME FILE", Short: "copy a volume to a file, a device or standard output (-)", Args: cli.ExactArgs(2),
		Long: `Copy a volume, or a range of it, to a file, a block device, a pipe or standard output (-).

The copy shows the volume at one moment, also while it is being written. For that, the command
reads a temporary snapshot. If the cell refuses one, as it does to read-only users, the command
fails once garbage collection has freed data that it needs.

A file is sparse, takes time in proportion to the volume's data, and appears under its name only
when it is complete. A block device must be large enough and not mounted. If the data goes to
standard output, the result is printed on standard error.

` + checksumHelp + `

--salvage copies what is left of a volume that has lost more shards than parity covers. Unreadable
ranges become zeros and are listed by their offset in the volume. If part of the log is unreadable,
blocks are as they were before that part. Blocks without readable data from then, or a map page,
come from the newest stripe that survives, and may be out of date.
An incomplete copy is kept, and the exit code is 1.`,
		Example: "  strake volume export train train.img\n  strake volume export train - --bytes 1GiB | tar x\n  strake volume export train rest.img --salvage",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.all = !cmd.Flags().Changed("bytes")
			n := a.NewNotes()
			return a.WithTarget(cmd.Context(), args[1], o.force, n, func(to *hostio.Target) error {
				return a.WithVolume(cmd.Context(), "export", args[0], func(ctx context.Context, cell *client.Cell) error {
					return a.export(ctx, cell, args[0], to, o, n)
				})
			})
		},
	}
	c.Flags().Var(&o.offset, "offset", "offset in the volume to start at")
	c.Flags().Var(&o.bytes, "bytes", "how much to copy (default: up to the volume's end)")
	c.Flags().BoolVar(&o.force, "force", false, "overwrite an existing file")
	c.Flags().BoolVar(&o.salvage, "salvage", false, "continue past unreadable ranges, and list them")
	o.checksum.add(c)
	cli.JobFlag(c)
	c.Flags().StringVar(&o.class, "class", "", "class of its reads (default: the volume's)")
	return a.WithMetrics(c)
}

// export copies a volume to a target and prints the result.
func (a *app) export(ctx context.Context, cell *client.Cell, name string, to *hostio.Target, o exportOptions, n *cli.Notes) error {
	vol, cut, err := openExport(ctx, cell, name, o)
	if err != nil {
		return err
	}
	defer a.Release(ctx, vol.Close)
	r, err := a.exportRange(ctx, vol, to, o)
	if err != nil {
		return errs.Wrap(cmp.Or(context.Cause(ctx), err), "export %s", name)
	}
	r.Cut, r.Notes = cut, n.All()
	r.Complete = r.none()
	return cmp.Or(a.PrintBeside(to, r, func(w io.Writer) { r.text(w, "exported") }), r.failure(name))
}

// datasetTarEnd returns the size of the tar's members if vol is a dataset, and otherwise 0.
func datasetTarEnd(ctx context.Context, vol exportable) int64 {
	if v, ok := vol.(wholeVolume); ok {
		if d, err := dataset.Open(ctx, v, dataset.Options{}); err == nil {
			return d.MembersEnd()
		}
	}
	return 0
}

func (a *app) exportRange(ctx context.Context, vol exportable, to *hostio.Target, o exportOptions) (r CopyResult, err error) {
	at, n := int64(o.offset), int64(o.bytes)
	if o.all {
		n = max(0, vol.Size()-at)
	}
	if at > vol.Size() || n > vol.Size()-at {
		return r, errs.New(errs.OutOfRange, "", "%d bytes at %d are past the volume's end at %d", n, at, vol.Size()).
			WithHint("strake volume show %s", vol.Name())
	}
	begun := time.Now()
	data, err := hostio.Allocated(ctx, vol, at, n)
	if err != nil {
		return r, err
	}
	if err := to.Begin(ctx, n, data); err != nil {
		return r, err
	}
	bar := a.NewProgress("exporting", n)
	defer bar.Finish()
	job := hostio.Export{Volume: vol, Target: to, Offset: at, Bytes: n, Unreadable: r.gaps.add}
	job.Checksum, r.unhashed = o.checksum.choose(n - data)
	if to.IsPipe() {
		job.Boundary = datasetTarEnd(ctx, vol)
	}
	if job.Boundary > 0 {
		defer cli.SurviveBrokenPipe()()
	}
	written := int64(0)
	job.Progress = func(n int64) { written += n; bar.Add(n) }
	sum, err := job.Run(ctx)
	r.setChecksum(job.Checksum, sum)
	if errors.Is(err, syscall.EPIPE) && at < job.Boundary && at+written >= job.Boundary {
		n = written // tar closed the pipe after the last member, and does not need the index
	} else if err != nil {
		return r, err
	}
	err = to.Commit(ctx)
	r.Volume, r.Bytes, r.Seconds, r.Degraded = vol.Name(), n, time.Since(begun).Seconds(), vol.Stats().DegradedReads
	return r, err
}
