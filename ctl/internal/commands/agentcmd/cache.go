package agentcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"strake/client/agent"
	"strake/ctl/internal/commands/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	wire "strake/proto/agent"
)

// prefetchStep is the stored data that one request prefetches, between progress reports.
const prefetchStep = 128 << 20

// withAgent gives a command the flag --socket, and runs it with a connection to the agent.
func (a *app) withAgent(c *cobra.Command, run func(ctx context.Context, conn *agent.Conn, args []string) error) *cobra.Command {
	socket := c.Flags().String("socket", "", "the agent's socket (default: STRAKE_AGENT, else the node's agent, else your own)")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		conn, err := agent.Dial(cmd.Context(), agent.Options{Socket: *socket, Cell: a.Config.Cell, AnyCell: !a.CellChosen(),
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
	}, func(ctx context.Context, conn *agent.Conn, _ []string) error {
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
	cli.Pairs(w, [][2]string{
		{"directory", s.Dir}, {"state", state},
		{"used", fmt.Sprintf("%s of %s", size(s.UsedBytes), size(s.CapacityBytes))},
		{"pinned", size(s.PinnedBytes)}, {"hits", hits}, {"evicted", size(s.EvictedBytes)},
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
		Use: "unpin NAME@TAG", Short: "let the cache evict a pinned snapshot or tag", Args: cli.ExactArgs(1), Example: "  strake cache unpin imagenet@v1",
	}, func(ctx context.Context, conn *agent.Conn, args []string) error {
		name := a.NameForAgent(withoutScheme(args[0]))
		if err := conn.Call(ctx, "cache.unpin", map[string]string{"name": name}, nil); err != nil {
			return err
		}
		return a.Print(map[string]any{"name": withoutScheme(args[0]), "pinned": false}, func(w io.Writer) { fmt.Fprintln(w, "unpinned", name) })
	})
}

// withoutScheme accepts a name as Python programs write it.
func withoutScheme(name string) string {
	return strings.TrimSuffix(strings.TrimPrefix(name, "strake://"), "/")
}

type prefetchResult struct {
	Name         string `json:"name"`
	CachedBytes  int64  `json:"cached_bytes"`
	FetchedBytes int64  `json:"fetched_bytes"`
	Pinned       bool   `json:"pinned"`
}

func (a *app) prefetchCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "prefetch NAME@TAG", Short: "copy a dataset, tag or snapshot into this node's cache", Args: cli.ExactArgs(1),
		Long: `Copy a dataset, tag or snapshot into the cache of this node's agent. Data that is already cached
is skipped, so an interrupted prefetch continues where it stopped. It must fit in the part of the
cache that is not pinned. With --pin it stays cached until 'strake cache unpin'.`,
		Example: "  strake prefetch imagenet@v1\n  strake prefetch llama@v3 --pin --class background",
	}
	pin := c.Flags().Bool("pin", false, "never evict it, also across restarts of the agent")
	cli.JobFlag(c)
	c.Flags().String("class", "", "QoS class of the reads (default: the volume's)")
	return a.withAgent(c, func(ctx context.Context, conn *agent.Conn, args []string) error {
		result, err := a.prefetch(ctx, conn, a.NameForAgent(withoutScheme(args[0])), *pin)
		if err != nil {
			return err
		}
		return a.Print(result, func(w io.Writer) {
			state := map[bool]string{false: "cached", true: "cached and pinned"}[result.Pinned]
			fmt.Fprintf(w, "%s is %s: %s fetched, %s already there\n", result.Name, state, size(result.FetchedBytes), size(result.CachedBytes))
		})
	})
}

func (a *app) prefetch(ctx context.Context, conn *agent.Conn, name string, pin bool) (result prefetchResult, err error) {
	if !strings.Contains(name, "@") {
		return result, errs.New(errs.InvalidArgument, "prefetch "+name, "only snapshots and tags are cached").WithHint("`strake tag ls %s` lists its tags", name)
	}
	var h wire.Handle
	if err := conn.Call(ctx, "open", wire.Open{Name: name, Class: a.Config.Class}, &h); err != nil {
		return result, err
	}
	var step wire.Prefetched
	if err := conn.Call(ctx, "cache.prefetch", wire.Prefetch{Handle: h.Handle, Pin: pin}, &step); err != nil {
		return result, err
	}
	result = prefetchResult{Name: h.Name, Pinned: pin}
	progress := a.NewProgress("prefetch "+h.Name, step.TotalBytes)
	defer progress.Finish()
	for step.Next < h.Size {
		request := wire.Prefetch{Handle: h.Handle, Offset: step.Next, Length: prefetchStep}
		if err := conn.Call(ctx, "cache.prefetch", request, &step); err != nil {
			return result, err
		}
		result.CachedBytes += step.CachedBytes
		result.FetchedBytes += step.FetchedBytes
		progress.Add(step.CachedBytes + step.FetchedBytes)
	}
	return result, nil
}
