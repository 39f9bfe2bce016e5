package fscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/files/locks"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// lockList is the result of strake fs locks.
type lockList struct {
	Files []lockedFile `json:"files"`
	// Truncated says that there are more locks than one list holds.
	Truncated bool `json:"truncated"`
	// UnsharedNodes are the nodes whose locks are not listed, because only each node's own kernel tracks them.
	UnsharedNodes []string `json:"unshared_nodes"`
}

type lockedFile struct {
	Path    string      `json:"path"` // empty if the file has been removed
	Inode   uint64      `json:"inode"`
	Holders []shownLock `json:"holders"`
	Waiters []shownLock `json:"waiters"` // in order of arrival
}

type shownLock struct {
	Kind         string  `json:"kind"`
	Exclusive    bool    `json:"exclusive"`
	Start        uint64  `json:"start"`
	Last         *uint64 `json:"last"` // the last byte, or null for the end of the file
	Node         string  `json:"node"`
	Unresponsive bool    `json:"unresponsive"`
	PID          uint32  `json:"pid"` // 0 if the node does not know it
}

var lockKinds = map[locks.Kind]string{
	locks.Flock: "flock", locks.Range: "fcntl", locks.OneNode: "shared-memory", locks.Group: "lmdb", locks.Delegation: "unknown", locks.Write: "write",
}

func (a *app) locksCommand() *cobra.Command {
	return &cobra.Command{
		Use: "locks NAME", Short: "list a file system's locks, with their holders and waiters", Args: cli.ExactArgs(1),
		Long: `List the locked files of a file system, with the nodes and processes that hold each lock and those
that wait for it, in order. The kinds are:

  flock, fcntl   the locks that programs take
  write          a node's write lease on the file; it is listed only while another node waits for it
  shared-memory  keeps an SQLite database in WAL mode, or an LMDB database, to one node
  lmdb           keeps LMDB's writers apart from its readers on other nodes
  unknown        a node that does not answer has used the file's locks, and may hold any`,
		Example: "  strake fs locks runs",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "list the locks of", args[0], func(ctx context.Context, cell *client.Cell) error {
				list, err := listLocks(ctx, cell, args[0])
				if err != nil {
					return err
				}
				return a.Print(list, func(w io.Writer) { printLocks(w, list) })
			})
		},
	}
}

func listLocks(ctx context.Context, cell *client.Cell, name string) (lockList, error) {
	fs, err := cell.FileSystem(ctx, name)
	if err != nil {
		return lockList{}, err
	}
	op := "list the locks of " + fs.Name
	reply, err := askNameServer(ctx, cell, fs, &filespb.Request{Op: &filespb.Request_ListLocks{ListLocks: &filespb.ListLocks{}}})
	if err != nil {
		return lockList{}, errs.Wrap(err, "%s", op)
	}
	list := lockList{Files: []lockedFile{}, Truncated: reply.More, UnsharedNodes: []string{}}
	nodes := map[uint64]*filespb.Node{}
	for _, n := range reply.Nodes {
		nodes[n.Session] = n
		if !n.SharesLocks {
			list.UnsharedNodes = append(list.UnsharedNodes, n.Owner)
		}
	}
	for _, f := range reply.LockedFiles {
		list.Files = append(list.Files, lockedFile{string(f.Path), f.Inode, showLocks(f.Holders, nodes), showLocks(f.Waiters, nodes)})
	}
	slices.SortStableFunc(list.Files, func(a, b lockedFile) int { return cmp.Compare(a.Path, b.Path) })
	return list, nil
}

func showLocks(list []*filespb.Lock, nodes map[uint64]*filespb.Node) []shownLock {
	out := []shownLock{}
	for _, l := range list {
		node := nodes[l.Session]
		shown := shownLock{Kind: lockKinds[locks.Kind(l.Kind)], Exclusive: l.Exclusive, Start: l.First, Node: node.GetOwner(), Unresponsive: node.GetSilent(), PID: l.Pid}
		if l.Last != locks.End {
			shown.Last = &l.Last
		}
		out = append(out, shown)
	}
	return out
}

func printLocks(w io.Writer, list lockList) {
	var rows [][]string
	for _, f := range list.Files {
		path := cli.Printable(f.Path)
		if path == "" {
			path = fmt.Sprintf("(removed, inode %d)", f.Inode)
		}
		for _, l := range f.Holders {
			rows = append(rows, l.row(path, "holds"))
		}
		for _, l := range f.Waiters {
			rows = append(rows, l.row(path, "waits"))
		}
	}
	if len(rows) == 0 {
		fmt.Fprintln(w, "no file is locked")
	} else {
		cli.Table(w, []string{"PATH", "STATE", "KIND", "MODE", "BYTES", "PID", "NODE"}, rows)
	}
	if list.Truncated {
		fmt.Fprintln(w, "\nthere are more locks than can be listed")
	}
	for _, node := range list.UnsharedNodes {
		fmt.Fprintf(w, "not listed: the locks of %s, which hold only there\n", cli.Printable(node))
	}
}

func (l shownLock) row(path, state string) []string {
	mode, bytes, pid, node := "shared", "all", "-", cli.Printable(l.Node)
	if l.Exclusive {
		mode = "exclusive"
	}
	switch {
	case l.Last != nil:
		bytes = fmt.Sprintf("%d to %d", l.Start, *l.Last)
	case l.Start > 0:
		bytes = fmt.Sprintf("%d to the end", l.Start)
	}
	if l.PID != 0 {
		pid = fmt.Sprint(l.PID)
	}
	if l.Unresponsive {
		node += " (unresponsive)"
	}
	return []string{path, state, l.Kind, mode, bytes, pid, node}
}
