package datasetcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/ctl/hostio"
)

const catBuffer = 8 << 20

func (a *app) showCommand() *cobra.Command {
	return &cobra.Command{
		Use: "show NAME@TAG", Short: "show a dataset's totals and digest", Args: cli.ExactArgs(1),
		Example: "  strake dataset show imagenet@v1",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := wholeName(args[0])
			if err != nil {
				return err
			}
			return a.withDataset(cmd.Context(), name, "", func(ctx context.Context, cell *client.Cell, d *dataset.Dataset) error {
				tag, err := cell.Snapshot(ctx, name)
				if err != nil {
					return err
				}
				id, err := d.ID(ctx)
				if err != nil {
					return err
				}
				return a.show(tag, id, d.Info(), d.VersionOptions())
			})
		},
	}
}

func (a *app) show(tag client.SnapshotInfo, id string, info dataset.Info, options dataset.VersionOptions) error {
	result := struct {
		Name string `json:"name"`
		dataset.Info
		CreatedAt time.Time              `json:"created_at"`
		Digest    string                 `json:"digest,omitempty"`
		ID        string                 `json:"id"`
		Options   dataset.VersionOptions `json:"options"`
	}{tag.Name, info, tag.CreatedAt, tag.Digest, id, options}
	return a.Print(result, func(w io.Writer) {
		pairs := [][2]string{
			{"name", tag.Name}, {"files", fmt.Sprint(info.Files)}, {"directories", fmt.Sprint(info.Directories)},
			{"symbolic links", fmt.Sprint(info.Symlinks)}, {"data", sizeText(info.Bytes)}, {"tar", sizeText(info.TarBytes)},
			{"index", fmt.Sprintf("%s, format version %d", sizeText(info.IndexBytes), info.FormatVersion)},
			{"created", tag.CreatedAt.Format(time.RFC3339)}, {"digest", tag.Digest}, {"id", id},
		}
		if info.SampleIndexVersion != 0 {
			pairs = append(pairs, [2]string{"samples", fmt.Sprint(info.Samples)},
				[2]string{"sample index", fmt.Sprintf("%s, format version %d", sizeText(info.SampleIndexBytes), info.SampleIndexVersion)})
		}
		if flags := flagsOf(options); len(flags) > 0 {
			pairs = append(pairs, [2]string{"options", strings.Join(flags, " ")})
		}
		cli.Pairs(w, pairs)
	})
}

// flagsOf returns the flags of `dataset import` that a version remembers.
func flagsOf(o dataset.VersionOptions) (flags []string) {
	if o.Index {
		flags = append(flags, "--index")
	}
	for _, pattern := range o.Lines {
		flags = append(flags, fmt.Sprintf("--lines %q", pattern))
	}
	if o.Decompress {
		flags = append(flags, "--decompress")
	}
	if o.LargeWindow {
		flags = append(flags, "--large-window")
	}
	if o.Parquet {
		flags = append(flags, "--parquet")
	}
	if len(o.Columns) > 0 {
		flags = append(flags, fmt.Sprintf("--columns %q", strings.Join(o.Columns, ",")))
	}
	return flags
}

func (a *app) catCommand() *cobra.Command {
	return &cobra.Command{
		Use: "cat NAME@TAG PATH", Short: "write a file of a dataset to standard output",
		Long: `Write a file's data to standard output. Symbolic links within the dataset are followed. With
-o json, the file's entry is printed on standard error.`,
		Example: "  strake dataset cat imagenet@v1 train/n01/1.jpg > 1.jpg",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, path, err := nameAndPath(args)
			if err != nil {
				return err
			}
			if path == "" {
				return cli.Usagef("expected the PATH of a file after %s", name)
			}
			return a.WithTarget(cmd.Context(), "-", false, a.NewNotes(), func(to *hostio.Target) error {
				return a.withDataset(cmd.Context(), name, "", func(ctx context.Context, _ *client.Cell, d *dataset.Dataset) error {
					return a.cat(ctx, d, path, to)
				})
			})
		},
	}
}

// Cat writes a file of a dataset to standard output, as `strake dataset cat` does.
func Cat(ctx context.Context, shared *cli.App, d *dataset.Dataset, path string) error {
	a := &app{shared}
	return a.WithTarget(ctx, "-", false, a.NewNotes(), func(to *hostio.Target) error { return a.cat(ctx, d, path, to) })
}

func (a *app) cat(ctx context.Context, d *dataset.Dataset, path string, to *hostio.Target) error {
	e, err := d.Resolve(ctx, path)
	if err != nil {
		return err
	}
	if err := to.Begin(ctx, e.Size, e.Size); err != nil {
		return err
	}
	buf := make([]byte, min(e.Size, catBuffer))
	for at := int64(0); ; {
		n, err := d.ReadAt(ctx, e, buf, at) // it also refuses a directory
		if err != nil {
			return err
		}
		if n == 0 {
			break
		}
		if err := to.Write(ctx, buf[:n]); err != nil {
			return err
		}
		at += int64(n)
	}
	if err := to.Commit(ctx); err != nil || !a.JSON() {
		return err
	}
	return a.PrintBeside(to, entryOf(e), nil)
}

func (a *app) verifyCommand() *cobra.Command {
	return a.WithMetrics(&cobra.Command{
		Use: "verify NAME@TAG", Short: "check a dataset's index, tar headers and data", Args: cli.ExactArgs(1),
		Long: `Check that the index is intact and matches every tar header. Then read all data, and compare it
with the tag's digest if the cell has computed that yet.`,
		Example: "  strake dataset verify imagenet@v1",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := wholeName(args[0])
			if err != nil {
				return err
			}
			return a.withDataset(cmd.Context(), name, "", func(ctx context.Context, cell *client.Cell, d *dataset.Dataset) error {
				return a.verify(ctx, cell, name, d)
			})
		},
	})
}

func (a *app) verify(ctx context.Context, cell *client.Cell, name string, d *dataset.Dataset) error {
	info := d.Info()
	bar := a.NewProgress("checking the index", info.TarBytes)
	err := d.Verify(ctx, bar.Add)
	bar.Finish()
	if err != nil {
		return err
	}
	tag, err := cell.Snapshot(ctx, name)
	if err != nil {
		return err
	}
	bar = a.NewProgress("checking the data", tag.Size)
	report, err := cell.VerifyTagWith(ctx, name, client.VerifyOptions{Progress: bar.Add, MaxHoleBytes: -1})
	bar.Finish()
	if err != nil {
		return err
	}
	result := struct {
		Name string `json:"name"`
		OK   bool   `json:"ok"`
		dataset.Info
		Digest         string `json:"digest"`
		DigestCompared bool   `json:"digest_compared"`
	}{report.Name, true, info, report.Digest, report.Ready}
	return a.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "%s is intact: %s, %s\n", report.Name, count(info.Files, "file"), sizeText(info.Bytes))
		if !report.Ready {
			fmt.Fprintln(w, "the data passed its block checksums; there is no digest to compare with yet")
		}
	})
}
