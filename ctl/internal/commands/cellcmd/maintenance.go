package cellcmd

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/commands/cli"
)

func (a *app) serverMaintenance() *cobra.Command {
	var length time.Duration
	var atRisk bool
	c := a.numbered("maintenance", "server", "hold off a server's rebuild during a planned restart",
		"  strake server maintenance host7 --for 2h\n  strake server maintenance host7 --for 0", func(ctx context.Context, cell *client.Cell, id uint64) error {
			if length < 0 {
				return cli.Usagef("--for %v: must be 0 or more", length)
			}
			until, err := cell.SetMaintenance(ctx, id, length, atRisk)
			if err != nil {
				return err
			}
			result := struct {
				Server uint64    `json:"server"`
				Until  time.Time `json:"until,omitzero"`
			}{id, until}
			return a.Print(result, func(w io.Writer) {
				if until.IsZero() {
					fmt.Fprintf(w, "server %d is not in maintenance now\n", id)
					return
				}
				fmt.Fprintf(w, "server %d is in maintenance until %s; you can stop it now\n\nto end that earlier:  strake server maintenance %[1]d --for 0\n", id, cli.TimeText(until, ""))
			})
		})
	c.Long = `Keep the cell from rebuilding a server's shards while it is down, for at most 7 days. The command
refuses if data would then have no redundancy, counting what is down and the other servers in maintenance.
If a further failure takes the redundancy away, the rebuild starts as usual, unless you gave --at-risk.
A device that fails while its server is up is always rebuilt.`
	c.Flags().DurationVar(&length, "for", 0, "how long; 0 ends it")
	c.Flags().BoolVar(&atRisk, "at-risk", false, "proceed, and keep holding off, even if some data has no redundancy")
	_ = c.MarkFlagRequired("for")
	return c
}
