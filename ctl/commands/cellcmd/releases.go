package cellcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/proto/pb"
)

// releases is the result of strake cell releases.
type releases struct {
	LeaderRelease string    `json:"leader_release"`
	Programs      []program `json:"programs"`
}

type program struct {
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	Host    string `json:"host"`
	Release string `json:"release"`
}

func (a *app) cellReleases() *cobra.Command {
	var onlyOthers bool
	c := &cobra.Command{
		Use: "releases", Short: "list the servers, agents and mounts with their releases", Args: cli.ExactArgs(0),
		Long: `List each server and each connected client with its host and its release. Clients are agents, mounts,
gateways, commands and Go programs. Python and C programs work through an agent, and are not listed.

A mount that reads through an agent appears within 10 s.
The release is unknown for a metadata server that does not answer, and for a client that has not
reached this leader yet.`,
		Example: "  strake cell releases\n  strake cell releases --different -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				reply, err := pb.NewOperationsClient(cell.Internal().Leader()).ListReleases(ctx, &pb.ListReleasesRequest{})
				if err != nil {
					return errs.Wrap(err, "list the releases")
				}
				result := releases{LeaderRelease: reply.LeaderRelease, Programs: []program{}}
				self := a.ClientConfig().Owner
				for _, p := range reply.Programs {
					if p.Name == self { // This command may not have renewed its session yet.
						p.Release = version.Release
						p.Host, _ = os.Hostname()
					}
					if !onlyOthers || p.Release != reply.LeaderRelease {
						result.Programs = append(result.Programs, program{p.Kind, p.Name, p.Host, p.Release})
					}
				}
				return a.Print(result, result.print)
			})
		},
	}
	c.Flags().BoolVar(&onlyOthers, "different", false, "list only those whose release differs from the metadata leader's")
	return c
}

func (r releases) print(w io.Writer) {
	if len(r.Programs) == 0 {
		fmt.Fprintf(w, "all servers and connected clients run release %s\n", r.LeaderRelease)
		return
	}
	var rows [][]string
	counts := map[string]int{}
	for _, p := range r.Programs {
		release := cli.Printable(p.Release)
		rows = append(rows, []string{p.Kind, cli.Printable(p.Host), release, cli.Printable(p.Name)})
		counts[release]++
	}
	cli.Table(w, []string{"KIND", "HOST", "RELEASE", "NAME"}, rows)
	var totals []string
	for _, release := range slices.Sorted(maps.Keys(counts)) {
		totals = append(totals, release+": "+layout.CountText(counts[release], "program", "programs"))
	}
	fmt.Fprintf(w, "\n%s\n", strings.Join(totals, "; "))
}
