package fscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/files"
	"strake/files/fsck"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

func (a *app) checkCommand() *cobra.Command {
	var data bool
	c := &cobra.Command{
		Use: "check NAME[@SNAPSHOT]", Short: "check a file system's index, and that its files are stored", Args: cli.ExactArgs(1),
		Long: `Check that the index is consistent, and that the blocks of every file are stored. It reads the
blocks that lie in damaged segments, and names each file that is lost. If the index is damaged, it
checks what "strake mount --salvage" would show. It works while the file system is in use, and
changes no file. After a restore, "strake status" warns until a check has passed. The
exit code is 1 if it finds a problem.`,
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

// openNode opens a file system or its snapshot as a node of its own.
func (a *app) openNode(ctx context.Context, cell *client.Cell, name string, cfg node.Config) (_ *node.FS, err error) {
	cfg.RT, cfg.Log, cfg.Cell = task.Real, a.Logger(), cell.Internal().Files()
	cfg.Name, err = layout.ParseVolumeNameIn(cell.Tenant(), name)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "open file system")
	}
	return node.Open(ctx, cfg)
}

// report checks a file system. If its index is damaged, it checks what can be salvaged.
func (a *app) report(ctx context.Context, cell *client.Cell, name string, data bool) (report fsck.Report, err error) {
	info := describe(ctx, cell, name)
	lost := info.GetHealth() == "lost"
	starting := !info.GetServer().GetReady() && info.GetServer().GetProblem() == "" && info.GetIndexDamage() == ""
	// A name server may wait forever for the servers that hold its index.
	cfg := node.Config{Owner: "strake fs check", Frozen: true, NoWait: true, Salvage: lost && starting}
	fs, err := a.openNode(ctx, cell, name, cfg)
	kind := errs.KindOf(err)
	damaged := !cfg.Salvage && (kind == errs.Corrupt || kind == errs.Unavailable && lost)
	if damaged {
		cfg.Salvage = true
		fs, err = a.openNode(ctx, cell, name, cfg)
	}
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, fs.Close(ctx)) }()
	usage, err := fs.Usage(ctx)
	if err != nil {
		return report, err
	}
	bar := a.NewProgress("checking", int64(usage.Used*layout.BlockSize))
	defer bar.Finish()
	report, err = fs.Check(ctx, data, bar.Add)
	if damaged || fs.IndexDamage() != "" {
		noteUnreadableIndex(&report, name, info.GetIndexWaitsFor())
	}
	if err == nil && len(report.Problems) == 0 && info.GetUnchecked() != 0 && !strings.Contains(name, "@") {
		a.recordPass(ctx, cell, name, info.Unchecked)
	}
	return report, err
}

// describe returns the leader's record of a file system. For a snapshot, it returns the record of the
// snapshot's file system. After an error it returns nil, and opening the file system then gives the error.
func describe(ctx context.Context, cell *client.Cell, name string) *filespb.FileSystem {
	n, err := layout.ParseVolumeNameIn(cell.Tenant(), name)
	if err != nil {
		return nil
	}
	info, _ := cell.Internal().Files().Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Tenant: n.Tenant, Volume: n.Volume})
	return info
}

// noteUnreadableIndex explains, as the report's first problem, why only part of the index was checked. If
// the cause is servers that are down but may return, it reports the lost files as unavailable instead. They
// are not known to be lost, and a script must not remove them.
func noteUnreadableIndex(report *fsck.Report, name, waitsFor string) {
	advice := fmt.Sprintf("its index is damaged; read the files that are left: strake mount %s DIR --salvage", name)
	if waitsFor != "" {
		advice = fmt.Sprintf("its index needs %s; bring that back and check again, or read the files that are left: strake mount %s DIR --salvage", waitsFor, name)
		report.Unavailable = append(report.Unavailable, report.Lost...)
		report.Lost = []string{}
	}
	report.Problems = slices.Insert(report.Problems, 0, advice)
}

// recordPass records a passed check, which clears the warning about a file system that was rolled back to
// an older state. This fails for a user with read-only access.
func (a *app) recordPass(ctx context.Context, cell *client.Cell, name string, unchecked uint64) {
	old, err := cell.Annotation(ctx, name, files.CheckedAnnotation)
	if err == nil {
		err = cell.SetAnnotation(ctx, name, files.CheckedAnnotation, old, strconv.FormatUint(unchecked, 10))
	}
	if err != nil {
		a.Logger().Warn("the check has passed, but the cell has not recorded that and keeps asking for one", "err", err)
	}
}

func (a *app) check(ctx context.Context, cell *client.Cell, name string, data bool) error {
	report, err := a.report(ctx, cell, name, data)
	if err != nil {
		return err
	}
	if n := len(report.Stranded); n > 0 {
		fileSystem, _, _ := strings.Cut(name, "@")
		remedy := "move them: strake fs repair " + name
		if fileSystem != name {
			remedy = "copy what you need, and remove the snapshot"
		}
		report.Problems = append(report.Problems, fmt.Sprintf("%s readable, but in damaged storage that the cell cannot maintain; %s",
			layout.CountText(n, "file is", "files are"), remedy))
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
		if n := len(report.Lost); n > 0 {
			fmt.Fprintf(w, "%s lost; -o json lists every path under lost_files\n", layout.CountText(n, "file is", "files are"))
		}
		if n := len(report.Unavailable); n > 0 {
			fmt.Fprintf(w, "%s unavailable while servers are down; -o json lists every path under unavailable_files\n", layout.CountText(n, "file is", "files are"))
		}
	})
}
