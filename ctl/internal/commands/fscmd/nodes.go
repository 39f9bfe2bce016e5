package fscmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"strake/client"
	"strake/ctl/internal/commands/cli"
	"strake/internal/files"
	"strake/internal/files/filespb"
)

// nodesTimeout bounds the wait for the list of nodes. The rest of what strake fs show prints does not need the name server.
const nodesTimeout = 10 * time.Second

// shown is the result of strake fs show.
type shown struct {
	client.FileSystemInfo
	// NodeList is null if the name server does not answer, or is of a release that cannot list its nodes.
	NodeList []shownNode `json:"node_list"`
}

type shownNode struct {
	Owner        string   `json:"owner"`
	Unresponsive bool     `json:"unresponsive"`
	Writing      []string `json:"writing"`       // the first paths that it has open for writing
	WritingCount uint64   `json:"writing_count"` // how many there are in all
}

func listNodes(ctx context.Context, cell *client.Cell, fs client.FileSystemInfo) []shownNode {
	ctx, cancel := context.WithTimeout(ctx, nodesTimeout)
	defer cancel()
	backend := files.CellOf(cell)
	info, err := backend.Meta().GetFileSystem(ctx, &filespb.GetFileSystemRequest{Id: fs.ID})
	if err != nil || !info.Server.GetReady() {
		return nil
	}
	request := &filespb.Request{FileSystem: fs.ID, Secret: info.Server.Secret, Op: &filespb.Request_ListNodes{ListNodes: &filespb.ListNodes{}}}
	reply, err := backend.Call(ctx, info.Server.Address, request)
	if err != nil {
		return nil
	}
	list := []shownNode{}
	for _, n := range reply.Nodes {
		node := shownNode{Owner: n.Owner, Unresponsive: n.Silent, Writing: []string{}, WritingCount: n.Locks}
		for _, path := range n.Writing {
			node.Writing = append(node.Writing, string(path))
		}
		list = append(list, node)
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
		var paths []string
		for _, path := range n.Writing {
			paths = append(paths, printable(path))
		}
		if more := n.WritingCount - uint64(len(paths)); more > 0 {
			paths = append(paths, fmt.Sprintf("and %d more", more))
		}
		if len(paths) == 0 {
			paths = []string{"-"}
		}
		rows = append(rows, []string{printable(n.Owner), state, paths[0]})
		for _, path := range paths[1:] {
			rows = append(rows, []string{"", "", path})
		}
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		cli.Table(w, []string{"NODE", "STATE", "OPEN FOR WRITING"}, rows)
	}
}

// printable quotes a text that a user chose, if it has characters that a terminal would not just show.
func printable(text string) string {
	if quoted := strconv.Quote(text); quoted[1:len(quoted)-1] != text {
		return quoted
	}
	return text
}
