package cellcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
)

func (a *app) serverMaintenance() *cobra.Command {
	var length time.Duration
	var atRisk bool
	c := a.commandByID("maintenance", "server", "hold off a server's rebuild during a planned restart",
		"  strake server maintenance host7 --for 2h\n  strake server maintenance host7 --for 0", func(ctx context.Context, cell *client.Cell, id uint64) error {
			if length < 0 {
				return cli.Usagef("--for %v: must be 0 or more", length)
			}
			until, warnings, err := cell.SetMaintenanceWithWarnings(ctx, id, length, atRisk)
			if err != nil {
				return err
			}
			result := struct {
				Server   uint64    `json:"server"`
				Until    time.Time `json:"until,omitzero"`
				Warnings []string  `json:"warnings,omitempty"`
			}{id, until, warnings}
			return a.Print(result, func(w io.Writer) {
				if until.IsZero() {
					fmt.Fprintf(w, "server %d is not in maintenance now\n", id)
					return
				}
				next := "you can stop it now"
				if len(warnings) > 0 {
					next = "read the warning before you stop it"
				}
				fmt.Fprintf(w, "server %d is in maintenance until %s; %s\n", id, cli.TimeText(until, ""), next)
				cli.PrintWarnings(w, warnings)
				fmt.Fprintf(w, "\nto end that earlier:  strake server maintenance %d --for 0\n", id)
			})
		})
	c.Long = `Keep the cell from rebuilding a server's shards while it is down, for at most 7 days. The command
refuses if data would then have no redundancy, counting what is down and the other servers in maintenance.
It warns if writes may then wait for space or for servers.
If a further failure takes the redundancy away, the rebuild starts as usual, unless you gave --at-risk.
A device that fails while its server is up is always rebuilt.`
	c.Flags().DurationVar(&length, "for", 0, "how long; 0 ends it")
	c.Flags().BoolVar(&atRisk, "at-risk", false, "proceed, and keep holding off, even if some data has no redundancy")
	_ = c.MarkFlagRequired("for")
	return c
}
