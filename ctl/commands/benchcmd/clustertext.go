package benchcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"strake/ctl/bench/multinode"
	"strake/ctl/cli"
	"strake/internal/layout"
)

// lateShare is how far apart the nodes may start without a warning, as a fraction of the run's length.
const lateShare = 0.05

// clusterText prints a report whose length does not depend on the number of nodes.
func clusterText(w io.Writer, r *multinode.Report) {
	devices := "not shown to a tenant"
	if r.Cell.Devices > 0 {
		devices = fmt.Sprintf("%d in %s, %d at the widest level", r.Cell.Devices, counted(r.Cell.Domains, "failure domain"), r.Cell.TopDomains)
	}
	cores := slices.MinFunc(r.Nodes, func(a, b multinode.Node) int { return cmp.Compare(a.Cores, b.Cores) }).Cores
	cli.Pairs(w, [][2]string{
		{"nodes", fmt.Sprintf("%d on %s, each with %s and at least %s", len(r.Nodes), counted(r.Hosts, "host"), counted(r.Run.Clients, "client"), counted(cores, "core"))},
		{"cell", fmt.Sprintf("%s, %s", r.Cell.Address, r.Cell.Health)},
		{"servers", fmt.Sprintf("%s (%d down), %s", counted(r.Cell.ChunkServers, "chunk server"), r.Cell.ServersDown, counted(r.Cell.MetaServers, "metadata server"))},
		{"devices", devices},
		{"data", fmt.Sprintf("%s for each node, at %d+%d", layout.CoarseSizeText(float64(r.Run.Size)), r.Cell.K, r.Cell.M)},
		{"runs", fmt.Sprintf("%d of %g s for each case", r.Run.Repeat, r.Run.Seconds)},
	})
	var rows [][]string
	var warnings []string
	for _, c := range r.Cases {
		rows = append(rows, []string{c.Name, fmt.Sprintf("%.1f", c.MiBPerS), fmt.Sprintf("%.0f", c.IOPS), fmt.Sprintf("%.0f", c.P50), fmt.Sprintf("%.0f", c.P99),
			fmt.Sprintf("%s (rank %d)", c.Slowest.Host, c.Slowest.Rank), fmt.Sprintf("%.1f", c.Slowest.MiBPerS), fmt.Sprintf("%.2f", c.SlowestToMean)})
		if c.StartSpread/1e3 > lateShare*c.Seconds {
			warnings = append(warnings, fmt.Sprintf("%s: the nodes began up to %.0f ms apart, which lowers the total; raise --seconds", c.Name, c.StartSpread))
		}
	}
	fmt.Fprintln(w)
	cli.Table(w, []string{"CASE", "TOTAL MiB/s", "IOPS", "p50 us", "p99 us", "SLOWEST NODE", "ITS MiB/s", "OF THE MEAN"}, rows)
	cli.PrintWarnings(w, append(warnings, coreWarnings(r.Nodes)...))
}

// coreWarnings warns if a node has one core, or if the nodes of a host together have at most half of its cores.
func coreWarnings(nodes []multinode.Node) []string {
	const advice = "give it more with srun --cpus-per-task, mpirun --bind-to none, or the pod's CPU limit"
	onHost := map[string]int{}
	for _, n := range nodes {
		onHost[n.Host] += n.Cores
	}
	for _, n := range nodes {
		switch {
		case n.Cores == 1:
			return []string{"a node may use only one core; " + advice}
		case 2*onHost[n.Host] <= n.MachineCores:
			return []string{fmt.Sprintf("the node on %s may use only %d of its machine's %d cores; %s", n.Host, n.Cores, n.MachineCores, advice)}
		}
	}
	return nil
}

func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
