package fscmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// nameServerTimeout bounds the wait for a list from the name server.
const nameServerTimeout = 10 * time.Second

// shown is the result of strake fs show.
type shown struct {
	client.FileSystemInfo
	openSpace
	// NodeList is null if the name server does not answer, or runs a release that cannot list its nodes.
	NodeList []shownNode `json:"node_list"`
}

type shownNode struct {
	Owner        string `json:"owner"`
	Unresponsive bool   `json:"unresponsive"`
	SharesLocks  bool   `json:"shares_locks"` // if false, its programs' locks apply only on that node
	// Outdated says that it prevents the first ACL, and perhaps the first quota of a directory.
	Outdated     bool     `json:"outdated"`
	Writing      []string `json:"writing"`       // the first few paths that the node holds write locks on
	WritingCount uint64   `json:"writing_count"` // total number of such paths
}

// askNameServer makes a request that needs no session.
func askNameServer(ctx context.Context, cell *client.Cell, fs client.FileSystemInfo, r *filespb.Request) (*filespb.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, nameServerTimeout)
	defer cancel()
	backend := cell.Internal().Files()
	info, err := backend.Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: fs.ID})
	if err != nil {
		return nil, err
	}
	if !info.Server.GetReady() {
		return nil, errs.New(errs.Unavailable, "", "its name server is not ready").WithHint("try again in a few seconds, or see `strake fs show %s`", fs.Name)
	}
	r.FileSystem, r.Secret = fs.ID, info.Server.Secret
	return backend.Call(ctx, info.Server.Address, r)
}

// listNodes returns nil if the name server does not answer. The rest of what strake fs show prints does not
// need the name server.
func listNodes(ctx context.Context, cell *client.Cell, fs client.FileSystemInfo) []shownNode {
	reply, err := askNameServer(ctx, cell, fs, &filespb.Request{Op: &filespb.Request_ListNodes{ListNodes: &filespb.ListNodes{}}})
	if err != nil {
		return nil
	}
	list := []shownNode{}
	for _, n := range reply.Nodes {
		one := shownNode{Owner: n.Owner, Unresponsive: n.Silent, SharesLocks: n.SharesLocks, Outdated: n.Lacks != 0 && !fs.Cache, Writing: []string{}, WritingCount: n.Locks}
		for _, path := range n.Writing {
			one.Writing = append(one.Writing, string(path))
		}
		list = append(list, one)
	}
	return list
}

func printNodes(w io.Writer, list []shownNode) {
	var rows [][]string
	for _, n := range list {
		state := "up"
		if n.Unresponsive {
			state = "unresponsive"
		}
		if n.Outdated {
			state += ", without ACLs"
		}
		locks := "shared"
		if !n.SharesLocks {
			locks = "not shared"
		}
		var paths []string
		for _, path := range n.Writing {
			paths = append(paths, cli.Printable(path))
		}
		if more := n.WritingCount - uint64(len(paths)); more > 0 {
			paths = append(paths, fmt.Sprintf("and %d more", more))
		}
		if len(paths) == 0 {
			paths = []string{"-"}
		}
		rows = append(rows, []string{cli.Printable(n.Owner), state, locks, paths[0]})
		for _, path := range paths[1:] {
			rows = append(rows, []string{"", "", "", path})
		}
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		cli.Table(w, []string{"NODE", "STATE", "LOCKS", "WRITING"}, rows)
	}
}
