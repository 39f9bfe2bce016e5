package fscmd

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/commands/cli"
	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/node"
	"strake/internal/layout"
	"strake/internal/task"
)

func (a *app) checkCommand() *cobra.Command {
	var data bool
	c := &cobra.Command{
		Use: "check NAME[@SNAPSHOT]", Short: "check a file system's index, and that its files are stored", Args: cli.ExactArgs(1),
		Long: `Check that the index is consistent, and that the blocks of every file are stored. It works while
the file system is in use, and changes nothing. The exit code is 1 if it finds a problem.`,
		Example: "  strake fs check runs\n  strake fs check runs@monday --data",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "check file system", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.check(ctx, cell, args[0], data)
			})
		},
	}
	c.Flags().BoolVar(&data, "data", false, "also read all files, which verifies their checksums")
	return c
}

func (a *app) check(ctx context.Context, cell *client.Cell, name string, data bool) (err error) {
	n, err := layout.ParseVolumeNameIn(cell.Tenant(), name)
	if err != nil {
		return errs.As(err, errs.InvalidArgument, "check file system")
	}
	fs, err := node.Open(ctx, node.Config{RT: task.Real, Log: a.Logger(), Cell: files.CellOf(cell), Name: n, Owner: "strake fs check", Frozen: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fs.Close(ctx)) }()
	usage, err := fs.Usage(ctx)
	if err != nil {
		return err
	}
	bar := a.NewProgress("checking", int64(usage.Used*layout.BlockSize))
	report, err := fs.Check(ctx, data, bar.Add)
	if bar.Finish(); err != nil {
		return err
	}
	if len(report.Problems) > 0 {
		a.Exit = cli.ExitFailed
	}
	return a.Print(report, func(w io.Writer) {
		for _, problem := range report.Problems {
			fmt.Fprintln(w, "!", problem)
		}
		fmt.Fprintf(w, "%s: %s, %s in %s: %s\n", name, layout.CountText(report.Names, "name", "names"), sizeText(report.Bytes),
			layout.CountText(report.Files, "file", "files"), layout.CountText(len(report.Problems), "problem", "problems"))
	})
}
