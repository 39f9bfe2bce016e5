package archivecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/client/s3"
	"strake/ctl/cli"
)

const createHelp = `Copy a snapshot, a tag or a checkpoint to an S3 store. Only the blocks that differ from the volume's
newest archive are uploaded, and zeros never. They are compressed, and with --encryption-key encrypted
on this machine. Once a prefix has encrypted archives, an archive without a key needs --unencrypted.
To resume after an interruption, run the same command again.

--evict then reads the archive back and frees the tag's flash. The tag keeps its name; "strake stage"
brings it back. A tag that is held, open or cloned is refused.`

func (a *app) create() *cobra.Command {
	var o archive.CreateOptions
	var evict, isRun bool
	var step int64
	c := a.withStore(&cobra.Command{
		Use: "create NAME@SNAPSHOT s3://BUCKET/PREFIX", Short: "archive a snapshot, a tag or a checkpoint", Long: createHelp, Args: cli.ExactArgs(2),
		Example: "  strake archive create train@monday s3://backup/cell1\n  strake archive create imagenet@v1 s3://archive/datasets --evict\n" +
			"  strake archive create run1 s3://backup/cell1 --checkpoint --step 1000",
	}, func(c *cobra.Command, store *archive.Store, args []string) error {
		switch hasStep := c.Flags().Changed("step"); {
		case hasStep && (!isRun || step < 0):
			return cli.Usagef("--step requires --checkpoint, and must be 0 or more")
		case isRun && evict:
			return cli.Usagef("only tags can be evicted; archive the checkpoint, then remove it with `strake checkpoint rm`")
		case !hasStep:
			step = checkpoint.Latest
		}
		run := func(ctx context.Context, cell *client.Cell) error {
			if evict {
				return a.evict(ctx, cell, store, args[0], o)
			}
			r, err := withProgress(a, func(p archive.Progress) (archive.Result, error) {
				o.Progress = p
				if isRun {
					return store.CreateCheckpoint(ctx, cell, args[0], step, o)
				}
				return store.Create(ctx, cell, args[0], o)
			})
			if err != nil {
				return err
			}
			return a.Print(r, func(w io.Writer) { printCreated(w, store, r) })
		}
		if isRun {
			return a.WithCell(c.Context(), run)
		}
		return a.WithVolume(c.Context(), "archive", args[0], run)
	})
	c.Flags().BoolVar(&evict, "evict", false, "verify the archive, then free the tag's flash")
	c.Flags().BoolVar(&isRun, "checkpoint", false, "the name is a training run: archive its newest checkpoint as RUN@step-N")
	c.Flags().Int64Var(&step, "step", 0, "with --checkpoint: archive this step")
	c.Flags().BoolVar(&o.Full, "full", false, "upload all data, and share none with other archives; repairs an existing archive")
	c.Flags().BoolVar(&o.SharedPrefix, "shared-prefix", false, "use a prefix that has another cell's archives; needed only for this cell's first")
	c.Flags().BoolVar(&o.Uncompressed, "uncompressed", false, "do not compress the data")
	c.Flags().BoolVar(&o.Unencrypted, "unencrypted", false, "store plaintext although the prefix has encrypted archives")
	c.Flags().StringVar(&o.Class, "class", "", "class of its reads (default: background)")
	return a.WithMetrics(c)
}

func printCreated(w io.Writer, store *archive.Store, r archive.Result) {
	if r.Existed {
		fmt.Fprintf(w, "%s already has %s, with the same data\n", store.URL(), r.Name)
		return
	}
	fmt.Fprintf(w, "archived %s to %s: %s of data, %s uploaded\n", r.Name, store.URL(), sizeText(r.Content), sizeText(r.Transferred))
	if r.Key != "" {
		fmt.Fprintf(w, "it is encrypted with key %s\n", r.Key)
	}
	printWarning(w, r)
}

func (a *app) evict(ctx context.Context, cell *client.Cell, store *archive.Store, name string, o archive.CreateOptions) error {
	e, err := withProgress(a, func(p archive.Progress) (archive.Eviction, error) {
		o.Progress = p
		return store.Evict(ctx, cell, name, o)
	})
	if err != nil {
		return err
	}
	return a.Print(e, func(w io.Writer) {
		printCreated(w, store, e.Result)
		fmt.Fprintf(w, "evicted %s; bring it back with: strake stage %[1]s --wait\n", qualified(e.Name))
		if e.HeadEmptied {
			fmt.Fprintln(w, "the volume held the same dataset, and is now empty")
		} else if e.HeadBytes > 0 {
			fmt.Fprintf(w, "the volume itself still keeps %s on flash; what the tag shared with it is not freed\n", sizeText(e.HeadBytes))
		}
	})
}

const stageHelp = `Bring an evicted tag back to flash, in the background class. However many ask, it is copied once.

If a policy of the tag's tenant names the tag's store, the cell copies it, and the command returns at
once unless --wait is given. Otherwise the command copies it with your S3 credentials, and returns
when that is done. A tag that another tenant shares with you needs such a policy.`

func (a *app) stage() *cobra.Command {
	o := archive.StageOptions{Local: &s3.Config{}}
	c := &cobra.Command{
		Use: "stage NAME@TAG", Short: "bring an evicted tag back to flash", Long: stageHelp, Args: cli.ExactArgs(1),
		Example: "  strake stage imagenet@v1 --wait",
		RunE: func(c *cobra.Command, args []string) error {
			a.checkKeyMode(o.KeyFile)
			return a.WithVolume(c.Context(), "stage", args[0], func(ctx context.Context, cell *client.Cell) error {
				s, err := withProgress(a, func(p archive.Progress) (archive.Staging, error) {
					o.Progress = p
					return archive.Stage(ctx, cell, args[0], o)
				})
				if err != nil {
					return err
				}
				return a.Print(s, func(w io.Writer) {
					if s.Ready {
						fmt.Fprintf(w, "%s is on flash\n", s.Name)
						return
					}
					fmt.Fprintf(w, "the cell is staging %s; wait for it with: strake stage %[1]s --wait\n", s.Name)
					cli.Pairs(w, [][2]string{{"the last attempt failed:", s.Problem}})
				})
			})
		},
	}
	c.Flags().BoolVar(&o.Wait, "wait", false, "return only when the tag is on flash")
	cli.S3Flags(c, o.Local)
	keyFlag(c, &o.KeyFile)
	return c
}
