package fscmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/ctl/cli"
	"strake/files"
	"strake/files/quota"
	"strake/internal/errnos"
	"strake/internal/errs"
	"strake/proto/filespb"
)

const quotaListHelp = `List the quotas of a file system, and what each user, group and directory under one takes.

With the path of a mounted directory, which begins with / or a dot, it shows your own usage and
quotas, and the quota that counts that directory. That needs no credentials.`

// listedQuota is a row of strake fs quota ls.
type listedQuota struct {
	quota.Shown
	Name string `json:"name"` // empty unless this machine's /etc/passwd or /etc/group has it
	// Path is that of a directory. A mount does not show it, because it may lie above the mount's top.
	Path string `json:"path,omitempty"`
	// Counting says that the usage of a directory still lacks some of the files that were there before its quota.
	Counting bool `json:"counting,omitempty"`
}

func (a *app) quotaListCommand() *cobra.Command {
	return &cobra.Command{
		Use: "ls NAME|DIR", Short: "list the quotas and their usage", Long: quotaListHelp, Args: cli.ExactArgs(1),
		Example: "  strake fs quota ls home\n  strake fs quota ls /home",
		RunE: func(cmd *cobra.Command, args []string) error {
			if isPath(args[0]) {
				list, err := ownQuotas(args[0])
				if err != nil {
					return err
				}
				return a.printQuotas(named(list), true)
			}
			return a.WithVolume(cmd.Context(), "list the quotas of", args[0], func(ctx context.Context, cell *client.Cell) error {
				return a.listQuotas(ctx, cell, args[0])
			})
		},
	}
}

func ownQuotas(dir string) (list []quota.Shown, _ error) {
	const largestXattr = 64 << 10
	op, text := "read your quotas in "+dir, make([]byte, largestXattr)
	n, err := unix.Getxattr(dir, files.QuotaXattr, text)
	if err == unix.ENOTSUP || err == unix.ENODATA {
		return nil, errs.New(errs.InvalidArgument, op, "it is not in the mount of a live file system, or that runs a release before 0.6.0")
	}
	if errno, failed := err.(syscall.Errno); failed {
		return nil, errs.New(errnos.Kind(errno), op, "%v", err)
	}
	err = json.Unmarshal(text[:n], &list)
	return list, errs.Wrap(err, "%s", op)
}

// askBalances asks the name server for the usage of each user and group. It returns nil if the name server
// does not answer, or runs a release that does not track usage.
func askBalances(ctx context.Context, cell *client.Cell, fs client.FileSystemInfo) *filespb.Reply {
	reply, err := askNameServer(ctx, cell, fs, &filespb.Request{Op: &filespb.Request_GetBalances{GetBalances: &filespb.GetBalances{}}})
	if err != nil {
		return nil
	}
	return reply
}

// listQuotas takes the limits from the leader, because the leader also has the limits that take effect only
// when a standby's replica is promoted.
func (a *app) listQuotas(ctx context.Context, cell *client.Cell, name string) error {
	fs, err := cell.FileSystem(ctx, name)
	if errs.KindOf(err) == errs.NotFound && strings.Contains(name, "/") {
		return errs.As(err, errs.NotFound, "").(*errs.Error).WithHint("give a name that `strake fs ls` lists, or begin the path of a mounted directory with / or ./")
	}
	if err != nil {
		return err
	}
	books, err := storedQuotas(ctx, cell, fs)
	if err != nil {
		return err
	}
	stored, reply := books.Accounts(), askBalances(ctx, cell, fs)
	books.AddUsage(reply.GetBalances())
	var list []quota.Shown
	for _, account := range books.Accounts() {
		if shown := quota.Show(books.Balance(account)); shown.Limited() || slices.Contains(stored, account) {
			list = append(list, shown)
		}
	}
	directories, answered := directoryQuotas(ctx, cell, fs)
	if !answered {
		a.Status("the quotas of directories are not listed, because the name server does not answer; see `strake fs show " + fs.Name + "`")
	}
	return a.printQuotas(append(named(list), directories...), answered && reply != nil && !reply.More)
}

func named(list []quota.Shown) (listed []listedQuota) {
	for _, q := range list {
		listed = append(listed, listedQuota{Shown: q, Name: nameOf(q.Kind, q.ID)})
	}
	return listed
}

func (a *app) printQuotas(list []listedQuota, usageKnown bool) error {
	var rows [][]string
	for _, q := range list {
		name, id, used, count := cli.Printable(cmp.Or(q.Name, q.Path)), fmt.Sprint(q.ID), sizeText(q.UsedBytes), fmt.Sprint(q.Names)
		if q.Kind == "default" || q.Kind == "directory" {
			id = "-"
		}
		if q.Kind == "directory" && name == "" {
			name = "(this one, or one above it)"
		}
		if q.Counting {
			used, count = "over "+used, "over "+count
		}
		if q.Kind == "default" || !usageKnown {
			used, count = "-", "-"
		}
		rows = append(rows, []string{q.Kind, id, cmp.Or(name, "-"), used, bytesLimitText(q.QuotaBytes), count, namesLimitText(q.QuotaNames)})
	}
	return a.Print(map[string]any{"quotas": cli.OrEmpty(list), "usage_known": usageKnown}, func(w io.Writer) {
		if len(rows) == 0 {
			fmt.Fprintln(w, "no quotas; set one: strake fs quota set NAME --default --bytes 100GiB")
			return
		}
		cli.Table(w, []string{"KIND", "ID", "NAME", "USED", "QUOTA", "NAMES", "NAME QUOTA"}, rows)
	})
}
