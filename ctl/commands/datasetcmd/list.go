package datasetcmd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"iter"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/cli"
)

// entry is a dataset.Entry as JSON.
type entry struct {
	Name     string    `json:"name"`
	Type     string    `json:"type"` // file, directory, symlink
	Size     int64     `json:"size_bytes"`
	Mode     string    `json:"mode"` // octal
	Modified time.Time `json:"modified_at"`
	Number   *int64    `json:"number,omitempty"`
	Offset   int64     `json:"offset,omitempty"`
	Files    *int64    `json:"files,omitempty"`
	Target   string    `json:"target,omitempty"`
}

func entryOf(e dataset.Entry) entry {
	out := entry{Name: e.Name, Type: "symlink", Size: e.Size, Mode: fmt.Sprintf("%04o", e.Mode.Perm()), Modified: e.ModTime.UTC(), Offset: e.Offset, Target: e.Target}
	switch e.Mode.Type() {
	case 0:
		out.Type, out.Number = "file", &e.Number
	case fs.ModeDir:
		out.Type, out.Files = "directory", &e.Files
	}
	return out
}

func (a *app) listCommand() *cobra.Command {
	var long, shallow, samples bool
	c := &cobra.Command{
		Use: "ls [NAME[@TAG] [PATH]]", Short: "list datasets, or the files of one",
		Long: `Without a tag, list the versions of all datasets, or of one.

With a tag, list the regular files of that version, or those below PATH, in the order of their
numbers. --dir lists one directory instead, including its subdirectories and symbolic links.

--samples shows each file's number of samples, or else why it has none: it is empty, it is no data
(a hidden file, or metadata such as a README), or it has a problem, so that selecting it fails.`,
		Example: "  strake dataset ls\n  strake dataset ls imagenet@v1\n  strake dataset ls imagenet@v1 train --dir -l\n  strake dataset ls corpus@v1 --samples",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) == 1 && !strings.Contains(args[0], "@") {
				if samples {
					return cli.Usagef("--samples needs a version, such as corpus@v1")
				}
				return a.listVersions(cmd.Context(), strings.TrimPrefix(strings.Join(args, ""), "strake://"))
			}
			if samples && shallow {
				return cli.Usagef("--samples lists the files at any depth, so it cannot be combined with --dir")
			}
			name, path, err := nameAndPath(args)
			if err != nil {
				return err
			}
			return a.withDataset(cmd.Context(), name, "", func(ctx context.Context, _ *client.Cell, d *dataset.Dataset) error {
				if samples {
					return a.listStatuses(ctx, d, path, long)
				}
				return a.list(ctx, d, path, long, shallow)
			})
		},
	}
	c.Flags().BoolVarP(&long, "long", "l", false, "also show each entry's number, mode, size and time")
	c.Flags().BoolVarP(&shallow, "dir", "d", false, "list the entries of one directory")
	c.Flags().BoolVar(&samples, "samples", false, "also show each file's number of samples, or why it has none")
	return c
}

func (a *app) list(ctx context.Context, d *dataset.Dataset, path string, long, shallow bool) error {
	at, err := d.Resolve(ctx, path)
	if err != nil {
		return err
	}
	entries := d.Range(ctx, at.Number, filesEnd(at))
	if shallow && at.Mode.IsDir() {
		entries = d.List(ctx, at, 0)
	}
	return printEach(a, entries, entryOf, func(e dataset.Entry) string { return entryText(e, long) })
}

// filesEnd returns the number that follows those of a file, or of the files below a directory.
func filesEnd(e dataset.Entry) int64 {
	if e.Mode.IsRegular() {
		return e.Number + 1
	}
	return e.Number + e.Files
}

// printEach prints items as they are read, because there may be too many to hold in memory.
func printEach[T, J any](a *app, items iter.Seq2[T, error], asJSON func(T) J, asText func(T) string) error {
	w, separator := bufio.NewWriterSize(a.Out, 64<<10), "[" // written with the first item, so that an early error prints nothing
	defer w.Flush()                                         // Main reports a failed write
	for item, err := range items {
		if err != nil {
			return err
		}
		if a.JSON() {
			line, _ := json.Marshal(asJSON(item)) // it fails only for a year beyond 9999
			_, err = fmt.Fprintf(w, "%s\n  %s", separator, line)
			separator = ","
		} else {
			_, err = fmt.Fprintln(w, asText(item))
		}
		if err != nil {
			return a.OutputErr()
		}
	}
	if a.JSON() {
		w.WriteString(strings.TrimPrefix(separator, ",") + "\n]\n")
	}
	return nil
}

func entryText(e dataset.Entry, long bool) string {
	name, number := printable(e.Name), "-"
	switch {
	case e.Mode.IsRegular():
		number = strconv.FormatInt(e.Number, 10)
	case e.Mode.IsDir():
		name += "/"
	case long:
		name += " -> " + printable(e.Target)
	}
	if !long {
		return name
	}
	return fmt.Sprintf("%8s  %s  %12d  %s  %s", number, e.Mode, e.Size, e.ModTime.UTC().Format(time.DateTime), name)
}

// printable quotes a name that would break a line or control the terminal.
func printable(name string) string {
	if strings.ContainsFunc(name, unicode.IsControl) {
		return strconv.Quote(name)
	}
	return name
}
