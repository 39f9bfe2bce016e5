package volumecmd

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/layout"
)

func (a *app) tagCommand() *cobra.Command {
	return cli.Group("tag", "publish immutable versions of volumes, with content digests",
		a.tagCreate(), a.tagList(), a.showCommand("tag", "imagenet@v3"), a.removeCommand("tag", "a tag", "imagenet@v3"), a.tagHold("hold", false), a.tagHold("release", true),
		a.WithMetrics(a.tagVerify()), a.tagShare(), a.tagUnshare(), a.tagShares())
}

func (a *app) tagCreate() *cobra.Command {
	return &cobra.Command{
		Use: "create VOLUME@NAME...", Short: "tag the current content of one or more volumes", Args: someArgs,
		Long: `Create tags: snapshots with a SHA-256 digest of their content. A chunk server computes the
digest in the background by reading the tag's data once; holes are skipped. A tag can be opened
by its name at once, and by its digest when that is ready. A held tag cannot be removed.`,
		Example: "  strake tag create imagenet@v3\n  strake tag hold imagenet@v3 --by training",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSnapshots(cmd.Context(), "create tag", args, func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.CreateTags(ctx, args...)
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"tags": cli.OrEmpty(list)}, func(w io.Writer) {
					for _, s := range list {
						fmt.Fprintf(w, "created %s; its digest is being computed\n", s.Name)
					}
				})
			})
		},
	}
}

func (a *app) tagList() *cobra.Command {
	return &cobra.Command{
		Use: "ls VOLUME", Short: "list a volume's tags, oldest first", Args: cli.ExactArgs(1),
		Example: "  strake tag ls imagenet",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "list tags", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.listSnapshots(ctx, cell, args[0], 0, 0, true)
			})
		},
	}
}

func (a *app) tagHold(verb string, release bool) *cobra.Command {
	by := "admin"
	short := "keep a tag from being removed"
	if release {
		short = "release a hold on a tag"
	}
	c := &cobra.Command{
		Use: verb + " VOLUME@NAME", Short: short, Args: cli.ExactArgs(1),
		Example: "  strake tag " + verb + " imagenet@v3 --by training",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSnapshots(cmd.Context(), verb+" tag", args, func(ctx context.Context, cell *client.Cell) error {
				f := cell.HoldTag
				if release {
					f = cell.ReleaseTag
					if s, _ := cell.Snapshot(ctx, args[0]); len(s.Holds) > 0 && !slices.Contains(s.Holds, by) { // only warn: it may be a retry
						a.Warnf("%q does not hold it; its holders are %q", by, s.Holds)
					}
				}
				s, err := f(ctx, args[0], by)
				if err != nil {
					return err
				}
				return a.Print(s, func(w io.Writer) {
					fmt.Fprintf(w, "%s is held by %s\n", s.Name, layout.CountText(len(s.Holds), "holder", "holders"))
				})
			})
		},
	}
	c.Flags().StringVar(&by, "by", by, "name of the holder, such as a job")
	return c
}

// maxHashedHoles is the most bytes in holes for which a checksum is computed unless it is asked for.
const maxHashedHoles = 16 << 30

func (a *app) tagVerify() *cobra.Command {
	var noSHA256 bool
	c := &cobra.Command{
		Use: "verify VOLUME@NAME", Short: "read a tag's data and compare it with its digest", Args: cli.ExactArgs(1),
		Long: `Read all data of a tag or a snapshot, compare it with the tag's digest, and print the
SHA-256 of all bytes, as sha256sum would for an exported image. That sum includes the zeros
of holes, so text output omits it when holes exceed 16 GiB; -o json keeps it unless
--no-sha256 is given.`,
		Example: "  strake tag verify imagenet@v3",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withSnapshots(cmd.Context(), "verify tag", args, func(ctx context.Context, cell *client.Cell) error {
				s, err := cell.Snapshot(ctx, args[0])
				if err != nil {
					return err
				}
				bar := a.NewProgress("verifying", s.Size)
				o := client.VerifyOptions{Progress: bar.Add}
				if noSHA256 {
					o.MaxHoleBytes = -1
				} else if !a.JSON() {
					o.MaxHoleBytes = maxHashedHoles
				}
				r, err := cell.VerifyTagWith(ctx, s.Name, o)
				bar.Finish()
				if err != nil {
					return err
				}
				return a.Print(r, func(w io.Writer) { verifiedText(w, r) })
			})
		},
	}
	c.Flags().BoolVar(&noSHA256, "no-sha256", false, "skip the SHA-256 of all bytes, which is slow for large holes; the digest is still verified")
	return c
}

func verifiedText(w io.Writer, r client.TagReport) {
	if r.Ready {
		fmt.Fprintf(w, "%s matches its digest\n\n", r.Name)
	} else {
		fmt.Fprintf(w, "%s is readable; it has no digest to compare with\n\n", r.Name)
	}
	cli.Pairs(w, [][2]string{{"digest:", digestText(r.Digest, r.DigestVersion)}, {"SHA-256 of its bytes:", r.SHA256}})
}

// digestText returns a digest, with a note if it is of the weaker version.
func digestText(digest string, version int) string {
	if version == 1 {
		return digest + " (version 1: covers checksums only)"
	}
	return digest
}
