package fscmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"strake/client"
	"strake/ctl/cli"
	"strake/files"
	"strake/files/node"
	"strake/files/paths"
	"strake/files/quota"
	"strake/internal/errnos"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// While the name server counts a directory's files, the command asks every countPoll, and prints a line every countLine.
const (
	countPoll = 200 * time.Millisecond
	countLine = 5 * time.Second
)

// changeDirectoryQuota is changeQuota for a directory. It returns once the files that are there already have been counted.
func (a *app) changeDirectoryQuota(ctx context.Context, cell *client.Cell, info client.FileSystemInfo, dir string, q *filespb.Quota) (err error) {
	name := info.Name
	op := fmt.Sprintf("change the quota of %q in %s", dir, name)
	if info.State == "standby" {
		return errs.New(errs.Busy, op, "it is a standby's replica").WithHint("change the quota at the source")
	}
	fs, err := a.openNode(ctx, cell, name, node.Config{Owner: "strake fs quota"})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, fs.Close(ctx)) }()
	top, err := paths.Walker{FS: fs}.Stat(ctx, dir, true)
	if err == nil {
		err = fs.SetDirectoryQuota(ctx, &filespb.SetDirectoryQuota{Inode: uint64(top.Inode), Bytes: q.Bytes, Names: q.Names, Remove: q.Bytes == nil && q.Names == nil})
	}
	err = paths.Explain(err, dir)
	if errno, bare := err.(syscall.Errno); bare {
		return errs.New(errnos.Kind(errno), op, "%v", errno)
	}
	if err != nil {
		return errs.Wrap(err, "%s", op)
	}
	now, err := a.awaitCount(ctx, fs, top.Inode)
	if err != nil {
		return errs.Wrap(err, "the quota is set, and the name server goes on counting the directory's files")
	}
	return a.printDirectoryQuota(name, dir, now)
}

// awaitCount returns a directory's quota once its usage is complete, or nil if it has none.
func (a *app) awaitCount(ctx context.Context, fs *node.FS, dir files.Inode) (*filespb.DirectoryQuota, error) {
	for nextLine := time.Now().Add(countLine); ; {
		list, err := fs.DirectoryQuotas(ctx)
		i := slices.IndexFunc(list, func(q *filespb.DirectoryQuota) bool { return files.Inode(q.Inode) == dir })
		switch {
		case i < 0:
			return nil, err
		case !list[i].Counting:
			return list[i], nil
		case time.Now().After(nextLine):
			a.Status(fmt.Sprintf("counting the directory's files: %d names and %s so far", list[i].Balance.Names, sizeText(list[i].Balance.UsedBytes)))
			nextLine = time.Now().Add(countLine)
		}
		if err := task.Real.Sleep(ctx, countPoll); err != nil {
			return nil, err
		}
	}
}

// printDirectoryQuota prints the result of a change. q is nil after a removal.
func (a *app) printDirectoryQuota(name, dir string, q *filespb.DirectoryQuota) error {
	var now quota.Shown
	if q != nil {
		dir, now = string(q.Path), quota.Show(q.Balance)
	}
	out := map[string]any{"file_system": name, "kind": "directory", "path": dir, "quota_bytes": now.QuotaBytes, "quota_names": now.QuotaNames,
		"used_bytes": now.UsedBytes, "names": now.Names}
	return a.Print(out, func(w io.Writer) {
		if q == nil {
			fmt.Fprintf(w, "%s in %s has no quota now\n", cli.Printable(dir), name)
			return
		}
		fmt.Fprintf(w, "quota of %s in %s: bytes %s, names %s; it has %s and %s\n", cli.Printable(dir), name,
			bytesLimitText(now.QuotaBytes), namesLimitText(now.QuotaNames), sizeText(now.UsedBytes), layout.CountText(int(now.Names), "name", "names"))
	})
}

// directoryQuotas returns the rows of strake fs quota ls for directories, in the order of their paths. Only the name
// server has them. It reports false if that does not answer.
func directoryQuotas(ctx context.Context, cell *client.Cell, fs client.FileSystemInfo) (list []listedQuota, ok bool) {
	if fs.Format < files.ACLFormat {
		return nil, true
	}
	reply, err := askNameServer(ctx, cell, fs, &filespb.Request{Op: &filespb.Request_ListDirectoryQuotas{ListDirectoryQuotas: &filespb.ListDirectoryQuotas{}}})
	for _, q := range reply.GetDirectoryQuotas() {
		list = append(list, listedQuota{Shown: quota.Show(q.Balance), Path: string(q.Path), Counting: q.Counting})
	}
	slices.SortFunc(list, func(x, y listedQuota) int { return strings.Compare(x.Path, y.Path) })
	return list, err == nil
}
