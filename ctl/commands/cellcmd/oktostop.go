package cellcmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

// stopCheckEvery is the pause between the checks of --wait.
const stopCheckEvery = time.Second

// stopVerdict is the result of strake server ok-to-stop.
type stopVerdict struct {
	OK       bool     `json:"ok"`
	Servers  []uint64 `json:"servers"`
	Warnings []string `json:"warnings"`
}

func (a *app) serverOKToStop() *cobra.Command {
	var wait, atRisk bool
	c := &cobra.Command{
		Use: "ok-to-stop ID|HOST|DOMAIN...", Short: "check that some chunk servers can stop now; exit 0 if they can",
		Long: `Check that all data stays readable and keeps some redundancy if the named chunk servers stop now.
A domain, such as zone1/rack7, names all servers in it. For a host or a domain, the metadata servers
that run there must not be needed for their majority either.

The check waits for a new heartbeat from every server, and counts those in maintenance or behind
a faulty link as down. A server that has started counts only once it has been reached at its advertised
addresses, and has reported its missing shards. The check fails if it cannot be sure. It reserves nothing,
so run only one rollout at a time.`,
		Example: "  strake server ok-to-stop host7 --wait && ssh host7 systemctl restart strake-chunkd\n  strake server ok-to-stop zone1/rack7 --at-risk",
		RunE: func(cmd *cobra.Command, names []string) error {
			if len(names) == 0 {
				return cli.Usagef("name a server, a host or a failure domain")
			}
			for _, name := range names {
				if err := cli.CheckName("server", name); err != nil {
					return err
				}
			}
			var reported string
			for {
				err := a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error { return a.checkStop(ctx, cell, names, atRisk) })
				if !wait || !isTransient(err) {
					return err
				}
				if err.Error() != reported {
					reported = err.Error()
					a.Infof("waiting: %s", reported)
				}
				if task.Real.Sleep(cmd.Context(), stopCheckEvery) != nil {
					return err
				}
			}
		},
	}
	c.Flags().BoolVar(&wait, "wait", false, "repeat the check until it passes")
	c.Flags().BoolVar(&atRisk, "at-risk", false, "pass even if some data would have no redundancy, as for a whole rack out of three")
	return c
}

// isTransient reports whether a check failed for a transient reason.
func isTransient(err error) bool {
	return slices.Contains([]errs.Kind{errs.Conflict, errs.Unavailable, errs.Deadline}, errs.KindOf(err))
}

func (a *app) checkStop(ctx context.Context, cell *client.Cell, names []string, atRisk bool) error {
	request := &pb.MayStopRequest{AtRisk: atRisk}
	for _, name := range names {
		ids, isID, err := cli.ServersIn(ctx, cell, name)
		if err != nil {
			return err
		}
		request.Servers, request.Machines = append(request.Servers, ids...), request.Machines || !isID
	}
	slices.Sort(request.Servers)
	request.Servers = slices.Compact(request.Servers)
	subject := layout.CountText(len(request.Servers), "chunk server", "chunk servers") + " (" + strings.Trim(fmt.Sprint(request.Servers), "[]") + ")"
	reply, err := pb.NewOperationsClient(cell.Internal().Leader()).MayStop(ctx, request)
	if err != nil {
		return errs.Wrap(err, "stop %s", subject)
	}
	return a.Print(stopVerdict{OK: true, Servers: request.Servers, Warnings: cli.OrEmpty(reply.Warnings)}, func(w io.Writer) {
		fmt.Fprintf(w, "%s can stop now\n", subject)
		cli.PrintWarnings(w, reply.Warnings)
	})
}
