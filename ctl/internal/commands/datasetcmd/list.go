package datasetcmd

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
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
	var long, shallow bool
	c := &cobra.Command{
		Use: "ls [NAME[@TAG] [PATH]]", Short: "list datasets, or the files of one",
		Long: `Without a tag, list the versions of all datasets, or of one.

With a tag, list the regular files of that version, or those below PATH, in the order of their
numbers. --dir lists one directory instead, including its subdirectories and symbolic links.`,
		Example: "  strake dataset ls\n  strake dataset ls imagenet@v1\n  strake dataset ls imagenet@v1 train --dir -l",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) == 1 && !strings.Contains(args[0], "@") {
				return a.listVersions(cmd.Context(), strings.TrimPrefix(strings.Join(args, ""), "strake://"))
			}
			name, path, err := nameAndPath(args)
			if err != nil {
				return err
			}
			return a.withDataset(cmd.Context(), name, "", func(ctx context.Context, _ *client.Cell, d *dataset.Dataset) error {
				return a.list(ctx, d, path, long, shallow)
			})
		},
	}
	c.Flags().BoolVarP(&long, "long", "l", false, "also show each entry's number, mode, size and time")
	c.Flags().BoolVarP(&shallow, "dir", "d", false, "list the entries of one directory")
	return c
}

// list prints entries as they are read, because there may be too many to hold in memory.
func (a *app) list(ctx context.Context, d *dataset.Dataset, path string, long, shallow bool) error {
	at, err := d.Resolve(ctx, path)
	if err != nil {
		return err
	}
	entries := d.Range(ctx, at.Number, at.Number+at.Files)
	if at.Mode.IsRegular() {
		entries = d.Range(ctx, at.Number, at.Number+1)
	} else if shallow {
		entries = d.List(ctx, at, 0)
	}
	w, separator := bufio.NewWriterSize(a.Out, 64<<10), ""
	defer w.Flush() // Main reports a failed write
	if a.JSON() {
		w.WriteString("[")
	}
	for e, err := range entries {
		if err != nil {
			return err
		}
		if a.JSON() {
			line, _ := json.Marshal(entryOf(e)) // it fails only for a year beyond 9999
			_, err = fmt.Fprintf(w, "%s\n  %s", separator, line)
			separator = ","
		} else {
			_, err = fmt.Fprintln(w, entryText(e, long))
		}
		if err != nil {
			return a.OutputErr()
		}
	}
	if a.JSON() {
		w.WriteString("\n]\n")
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
