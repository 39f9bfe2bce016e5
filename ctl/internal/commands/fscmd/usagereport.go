package fscmd

import (
	"cmp"
	"fmt"
	"io"
	"os/user"
	"path"
	"slices"
	"strconv"
	"unicode/utf8"

	"strake/ctl/internal/commands/cli"
	"strake/internal/files/names"
	"strake/internal/layout"
)

// usageReport is the result of strake fs usage.
type usageReport struct {
	Name string   `json:"name"`
	Path fullPath `json:"path"`
	usage
	Users       []userUsage      `json:"users"`
	Directories []directoryUsage `json:"directories"`
}

// usage is a names.Usage.
type usage struct {
	UsedBytes     uint64 `json:"used_bytes"`
	ApparentBytes uint64 `json:"apparent_bytes"`
	Files         uint64 `json:"files"`
	Names         uint64 `json:"names"`
}

type userUsage struct {
	UID  uint32 `json:"uid"`
	User string `json:"user"` // empty unless this machine's /etc/passwd has it
	usage
}

type directoryUsage struct {
	Path fullPath `json:"path"`
	usage
}

// fullPath begins with a slash, so it cannot be mistaken for a quoted one.
type fullPath string

// MarshalText quotes a path that is not UTF-8, whose bytes JSON would replace.
func (p fullPath) MarshalText() ([]byte, error) {
	if utf8.ValidString(string(p)) {
		return []byte(p), nil
	}
	return strconv.AppendQuote(nil, string(p)), nil
}

func newUsageReport(name, top string, tree names.TreeUsage) *usageReport {
	r := &usageReport{Name: name, Path: fullPath(top), usage: usage(tree.Total), Users: []userUsage{}, Directories: []directoryUsage{}}
	for uid, u := range tree.Users {
		row := userUsage{UID: uid, usage: usage(*u)}
		if account, err := user.LookupId(fmt.Sprint(uid)); err == nil {
			row.User = account.Username
		}
		r.Users = append(r.Users, row)
	}
	for _, dir := range tree.Directories {
		r.Directories = append(r.Directories, directoryUsage{fullPath(path.Join(top, dir.Path)), usage(dir.Usage)})
	}
	slices.SortFunc(r.Users, func(a, b userUsage) int { return cmp.Or(largerFirst(a.usage, b.usage), cmp.Compare(a.UID, b.UID)) })
	slices.SortFunc(r.Directories, func(a, b directoryUsage) int {
		return cmp.Or(largerFirst(a.usage, b.usage), cmp.Compare(a.Path, b.Path))
	})
	return r
}

func largerFirst(a, b usage) int {
	return cmp.Or(cmp.Compare(b.UsedBytes, a.UsedBytes), cmp.Compare(b.Names, a.Names))
}

func (r *usageReport) print(w io.Writer) {
	fmt.Fprintf(w, "%s: %s used by %s, %s\n", printable(path.Join(r.Name, string(r.Path))), sizeText(r.UsedBytes),
		layout.CountText(r.Files, "file", "files"), layout.CountText(r.Names, "name", "names"))
	var users, directories [][]string
	for _, u := range r.Users {
		users = append(users, u.row(fmt.Sprint(u.UID), cmp.Or(u.User, "-")))
	}
	for _, dir := range r.Directories {
		directories = append(directories, dir.row(printable(string(dir.Path))))
	}
	printUsageTable(w, users, "UID", "USER")
	printUsageTable(w, directories, "DIRECTORY")
}

func (u usage) row(labels ...string) []string {
	return append(labels, sizeText(u.UsedBytes), sizeText(u.ApparentBytes), fmt.Sprint(u.Files), fmt.Sprint(u.Names))
}

func printUsageTable(w io.Writer, rows [][]string, labels ...string) {
	if len(rows) > 0 {
		fmt.Fprintln(w)
		cli.Table(w, append(labels, "USED", "APPARENT", "FILES", "NAMES"), rows)
	}
}
