package agentcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/layout"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

// withAgent gives a command the flag --socket, and runs it with a connection to the agent.
func (a *app) withAgent(c *cobra.Command, run func(ctx context.Context, conn *agentclient.Conn, args []string) error) *cobra.Command {
	socket := c.Flags().String("socket", "", "the agent's socket (default: STRAKE_AGENT, else the node's agent, else your own)")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		conn, err := agentclient.Dial(cmd.Context(), agentclient.Options{Socket: *socket, Cell: a.Config.Cell, AnyCell: !a.CellChosen(),
			Job: cmp.Or(a.Config.Job, "strake-cli"), Logger: a.Logger()})
		if err != nil {
			return err
		}
		defer conn.Close()
		return run(cmd.Context(), conn, args)
	}
	return c
}

func size(n int64) string { return layout.SizeText(uint64(n)) }

func (a *app) showCommand() *cobra.Command {
	return a.withAgent(&cobra.Command{
		Use: "show", Short: "show the cache's size, hit rate and pins", Args: cli.ExactArgs(0), Example: "  strake cache show",
	}, func(ctx context.Context, conn *agentclient.Conn, _ []string) error {
		var s wire.CacheStatus
		if err := conn.Call(ctx, "cache.show", nil, &s); err != nil {
			return err
		}
		return a.Print(s, func(w io.Writer) { printCache(w, s) })
	})
}

func printCache(w io.Writer, s wire.CacheStatus) {
	state, hits := "ok", "no reads since the agent started"
	if s.Problem != "" {
		state = "failing: " + s.Problem
	}
	if read := s.HitBytes + s.MissBytes; read > 0 {
		hits = fmt.Sprintf("%.0f %% of %s read since the agent started", 100*float64(s.HitBytes)/float64(read), size(read))
	}
	serving := "off"
	if s.PeerAddress != "" {
		serving = fmt.Sprintf("on %s; %s sent, %d leaves rejected", s.PeerAddress, size(s.ServedBytes), s.RejectedLeaves)
	}
	cli.Pairs(w, [][2]string{
		{"directory", s.Dir}, {"state", state},
		{"used", fmt.Sprintf("%s of %s", size(s.UsedBytes), size(s.CapacityBytes))},
		{"pinned", size(s.PinnedBytes)}, {"hits", hits}, {"evicted", size(s.EvictedBytes)},
		{"prefetched", fmt.Sprintf("%s from peers, %s from the cell", size(s.PeerBytes), size(s.CellBytes))}, {"peers", serving},
		{"errors", fmt.Sprintf("%d disk errors, %d checksum mismatches", s.DiskErrors, s.CorruptReads)},
	})
	var rows [][]string
	for _, p := range s.Pins {
		rows = append(rows, []string{p.Name, size(p.Bytes), size(p.CachedBytes)})
	}
	if len(rows) > 0 {
		fmt.Fprintln(w)
		cli.Table(w, []string{"PIN", "RESERVED", "CACHED"}, rows)
	}
}

func (a *app) unpinCommand() *cobra.Command {
	return a.withAgent(&cobra.Command{
		Use: "unpin NAME@TAG|NAME/PATH", Short: "let the cache evict a pinned snapshot, tag or directory", Args: cli.ExactArgs(1), Example: "  strake cache unpin imagenet@v1",
	}, func(ctx context.Context, conn *agentclient.Conn, args []string) error {
		t := parseTarget(args[0])
		forAgent := target{name: a.NameForAgent(t.name), path: t.path}
		request := map[string]any{"name": forAgent.name, "path": []byte(t.path)}
		if err := conn.Call(ctx, "cache.unpin", request, nil); err != nil {
			return err
		}
		return a.Print(map[string]any{"name": t.String(), "pinned": false}, func(w io.Writer) { fmt.Fprintln(w, "unpinned", forAgent) })
	})
}
