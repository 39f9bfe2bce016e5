package fscmd

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"unicode/utf8"

	"strake/ctl/cli"
	"strake/files"
	"strake/files/names"
	"strake/internal/layout"
	"strake/proto/filespb"
)

// usageReport is the result of strake fs usage.
type usageReport struct {
	Name string   `json:"name"`
	Path fullPath `json:"path"`
	usage
	openSpace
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
	// These fields cover the whole file system. A quota of 0 means no limit.
	RemovedBytes uint64 `json:"removed_bytes"`
	QuotaBytes   uint64 `json:"quota_bytes"`
	QuotaNames   uint64 `json:"quota_names"`
}

// openSpace is the space that a file system keeps for files that were removed or replaced, but are still open.
type openSpace struct {
	RemovedBytes  uint64 `json:"removed_bytes"`
	RetainedBytes uint64 `json:"retained_bytes"`
}

func openSpaceIn(r *filespb.Reply) openSpace {
	return openSpace{r.GetRemoved() * files.BlockSize, r.GetRetained() * files.BlockSize}
}

func (s openSpace) lines() (list [][2]string) {
	if s.RemovedBytes > 0 {
		list = append(list, [2]string{"removed", sizeText(s.RemovedBytes) + " in removed files that are still open, which counts towards the size and the quotas"})
	}
	if s.RetainedBytes > 0 {
		list = append(list, [2]string{"retained", sizeText(s.RetainedBytes) + " of former versions that nodes still read, which counts only towards the tenant"})
	}
	return list
}

type directoryUsage struct {
	Path fullPath `json:"path"`
	usage
}

// fullPath is a path in JSON output. It begins with a slash, so a reader can tell it from a path that
// MarshalText has quoted.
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
		r.Users = append(r.Users, userUsage{UID: uid, User: nameOf("user", uid), usage: usage(*u)})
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

// addBalances adds the quotas and the space of removed files from the name server's reply, which may be nil.
func (r *usageReport) addBalances(reply *filespb.Reply) {
	r.openSpace = openSpaceIn(reply)
	for _, b := range reply.GetBalances() {
		uid := b.Account.GetId()
		i := slices.IndexFunc(r.Users, func(u userUsage) bool { return u.UID == uid })
		if b.Account.GetKind() != filespb.Account_USER || i < 0 && b.RemovedBytes == 0 {
			continue
		}
		if i < 0 {
			i = len(r.Users)
			r.Users = append(r.Users, userUsage{UID: uid, User: nameOf("user", uid)})
		}
		u := &r.Users[i]
		u.RemovedBytes, u.QuotaBytes, u.QuotaNames = b.RemovedBytes, b.LimitBytes, b.LimitNames
	}
}

func largerFirst(a, b usage) int {
	return cmp.Or(cmp.Compare(b.UsedBytes, a.UsedBytes), cmp.Compare(b.Names, a.Names))
}

func (r *usageReport) print(w io.Writer) {
	fmt.Fprintf(w, "%s: %s used by %s, %s\n", cli.Printable(path.Join(r.Name, string(r.Path))), sizeText(r.UsedBytes),
		layout.CountText(r.Files, "file", "files"), layout.CountText(r.Names, "name", "names"))
	cli.Pairs(w, r.lines())
	var users, directories [][]string
	var further []string
	if slices.ContainsFunc(r.Users, func(u userUsage) bool { return u.RemovedBytes > 0 || u.QuotaBytes > 0 || u.QuotaNames > 0 }) {
		further = []string{"REMOVED", "QUOTA", "NAME QUOTA"}
	}
	for _, u := range r.Users {
		row := u.row(fmt.Sprint(u.UID), cmp.Or(u.User, "-"))
		if further != nil {
			row = append(row, sizeText(u.RemovedBytes), bytesLimitText(u.QuotaBytes), namesLimitText(u.QuotaNames))
		}
		users = append(users, row)
	}
	for _, dir := range r.Directories {
		directories = append(directories, dir.row(cli.Printable(string(dir.Path))))
	}
	printUsageTable(w, users, []string{"UID", "USER"}, further)
	printUsageTable(w, directories, []string{"DIRECTORY"}, nil)
}

func (u usage) row(labels ...string) []string {
	return append(labels, sizeText(u.UsedBytes), sizeText(u.ApparentBytes), fmt.Sprint(u.Files), fmt.Sprint(u.Names))
}

func printUsageTable(w io.Writer, rows [][]string, labels, further []string) {
	if len(rows) > 0 {
		fmt.Fprintln(w)
		cli.Table(w, slices.Concat(labels, []string{"USED", "APPARENT", "FILES", "NAMES"}, further), rows)
	}
}
