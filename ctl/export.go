package ctl

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/internal/errs"
)

// exportOptions say what is copied out.
type exportOptions struct {
	offset, bytes  size
	all            bool // to the volume's end
	force, salvage bool
	class          string
}

func (a *app) volumeExport() *cobra.Command {
	var o exportOptions
	c := &cobra.Command{
		Use: "export NAME FILE", Short: "copy a volume out, to a file or standard output (-)", Args: exactArgs(2),
		Long: `Copy a volume, or a range of it, to a file, a device or standard output (-).
A file appears under its name when it is complete. What was never written becomes holes in it.

--salvage keeps what is left of a volume that has lost more shards than parity covers. What
can't be read becomes zeros and is listed, by its offset in the volume. Where a part of the log
can't be read, the copy is the volume as it was before that part. A copy that lacks anything is
kept, and the exit code is 1.`,
		Example: "  strake volume export train train.img\n  strake volume export train - --bytes 1GiB | tar x\n  strake volume export train rest.img --salvage",
		RunE: func(cmd *cobra.Command, args []string) error {
			o.all = !cmd.Flags().Changed("bytes")
			return a.withVolume(cmd.Context(), "export", args[0], func(ctx context.Context, cell *client.Cell) error {
				vol, cut, err := openExport(ctx, cell, args[0], o)
				if err != nil {
					return err
				}
				defer vol.Close()
				r, err := a.export(ctx, vol, args[1], o)
				if err != nil {
					return errs.Wrap(err, "export %s", args[0])
				}
				r.Cut = cut
				r.Complete = r.none()
				return cmp.Or(a.exported(r, args[1]), r.failure(args[0]))
			})
		},
	}
	c.Flags().Var(&o.offset, "offset", "where in the volume to begin")
	c.Flags().Var(&o.bytes, "bytes", "how much (default: to the volume's end)")
	c.Flags().BoolVar(&o.force, "force", false, "overwrite an existing file")
	c.Flags().BoolVar(&o.salvage, "salvage", false, "go on past what can't be read, and list it")
	c.Flags().StringVar(&o.class, "class", "", "class of its reads (default: the volume's)")
	return a.metered(c)
}

// exported prints the result; on stderr when stdout took the data.
func (a *app) exported(r copied, path string) error {
	if path != "-" {
		return a.print(r, func(w io.Writer) { r.text(w, "exported") })
	}
	if !a.json() {
		r.text(a.err, "exported")
	} else if !r.Complete {
		return json.NewEncoder(a.err).Encode(r)
	}
	return nil
}

// export copies a range of a volume to a file.
func (a *app) export(ctx context.Context, vol exportable, path string, o exportOptions) (copied, error) {
	at, n := int64(o.offset), int64(o.bytes)
	if o.all {
		n = max(0, vol.Size()-at)
	}
	if at > vol.Size() || n > vol.Size()-at {
		return copied{}, errs.New(errs.OutOfRange, "", "%d bytes at %d are past the volume's end at %d", n, at, vol.Size()).
			WithHint("strake volume show %s", vol.Name())
	}
	out, err := openTarget(path, a.out, o.force)
	if err != nil {
		return copied{}, err
	}
	bar := a.newProgress("exporting", n)
	begun, sum := time.Now(), sha256.New()
	var lacks gaps
	err = readAhead(ctx, vol, at, n, func(p []byte, unreadable []client.Span) error {
		lacks.add(unreadable)
		sum.Write(p)
		bar.add(int64(len(p)))
		_, err := out.Write(p)
		return errs.As(err, errs.Unavailable, "write %s", path)
	})
	bar.end()
	if err == nil {
		err = errs.As(out.Commit(), errs.Unavailable, "write %s", path)
	}
	if err != nil {
		out.Abort()
	}
	return copied{Volume: vol.Name(), Bytes: n, SHA256: hex.EncodeToString(sum.Sum(nil)),
		Seconds: time.Since(begun).Seconds(), Degraded: vol.Stats().DegradedReads, gaps: lacks}, err
}
