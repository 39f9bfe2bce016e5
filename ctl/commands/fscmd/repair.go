package fscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/layout"
)

func (a *app) repairCommand() *cobra.Command {
	return &cobra.Command{
		Use: "repair NAME", Short: "move a file system's readable files out of damaged storage", Args: cli.ExactArgs(1),
		Long: `After a loss or a metadata restore, intact files may lie in storage that is too damaged for the cell
to rebuild or to collect. This command writes their data again, with the same names, content and
modification times. It works while the file system is in use, and never changes a file that is
lost, except that it removes those of a cache. The damaged storage is freed once the lost files,
and the snapshots that have any of the files, are removed. The exit code is 1 if a file is lost,
is unavailable, or could not be moved.`,
		Example: "  strake fs repair runs",
		RunE: func(cmd *cobra.Command, args []string) error {
			if strings.Contains(args[0], "@") {
				return cli.Usagef("a snapshot cannot be changed: name the file system")
			}
			return a.WithVolume(cmd.Context(), "repair file system", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.repair(ctx, cell, args[0])
			})
		},
	}
}

// repaired is the result of strake fs repair.
type repaired struct {
	Moved    int      `json:"moved_files"`
	Evicted  int      `json:"evicted_files"` // lost files that were removed from a cache
	Lost     []string `json:"lost_files"`
	Problems []string `json:"problems"`
}

// evictLost removes the lost files of a cache, because the cache's users can write them again. Files that
// it cannot remove stay in r.Lost.
func (r *repaired) evictLost(ctx context.Context, fs *node.FS) {
	asRoot := paths.Walker{FS: fs}
	left := []string{}
	for _, path := range r.Lost {
		if err := asRoot.Remove(ctx, path); err == nil || err == syscall.ENOENT {
			r.Evicted++
		} else {
			left = append(left, path)
		}
	}
	r.Lost = left
}

// notMoved says why a file stays in the damaged storage.
func notMoved(path string, err error) string {
	problem := fmt.Sprintf("%q was not moved: %v", path, err)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		problem += "; a move needs room for a second copy, so free space or raise the quota, and repair again"
	}
	return problem
}

func (a *app) repair(ctx context.Context, cell *client.Cell, name string) (err error) {
	fs, err := a.openNode(ctx, cell, name, node.Config{Owner: "strake fs repair", NoWait: true})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fs.Close(ctx)) }()
	report, err := a.report(ctx, cell, name, false)
	if err != nil {
		return err
	}
	out := repaired{Lost: report.Lost, Problems: []string{}}
	if n := len(report.Unavailable); n > 0 {
		out.Problems = append(out.Problems, layout.CountText(n, "file is", "files are")+" unavailable while servers are down; bring those back, and repair again")
	}
	if fs.Cache() {
		out.evictLost(ctx, fs)
	}
	var total int64
	for _, file := range report.Stranded {
		total += file.Bytes
	}
	bar := a.NewProgress("moving", total)
	for _, file := range report.Stranded {
		if err := fs.Evacuate(ctx, file.Inode, bar.Add); err == nil {
			out.Moved++
		} else if ctx.Err() != nil {
			break
		} else {
			out.Problems = append(out.Problems, notMoved(file.Path, err))
		}
	}
	bar.Finish()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if len(out.Problems)+len(out.Lost) > 0 {
		a.Exit = cli.ExitFailed
	}
	return a.Print(out, func(w io.Writer) {
		for _, problem := range out.Problems {
			fmt.Fprintln(w, "!", problem)
		}
		if n := len(out.Lost); n > 0 {
			fmt.Fprintf(w, "! %s lost; list them: strake fs check %s\n", layout.CountText(n, "file is", "files are"), name)
		}
		if out.Evicted > 0 {
			fmt.Fprintf(w, "%s: evicted %s\n", name, layout.CountText(out.Evicted, "lost file", "lost files"))
		}
		fmt.Fprintf(w, "%s: moved %s\n", name, layout.CountText(out.Moved, "file", "files"))
	})
}
