package volumecmd

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/commands/cli"
	"strake/internal/layout"
)

const reserveSpaceHelp = "guarantee the space for its whole size, whatever other volumes write"

func (a *app) volumeSet() *cobra.Command {
	var reserve bool
	var emergency time.Duration
	c := &cobra.Command{
		Use: "set NAME", Short: "change a volume's settings", Args: cli.ExactArgs(1),
		Long: `Change the settings that are given.

--emergency-reserve lets one volume of a full cell write a little more, so that its file system can
be mounted, files deleted and fstrim run. Stop the programs that filled it first, or they use up the
reserve too. The first release gives a third of it, and one after that is used up gives the rest.
Only an administrator can release it.`,
		Example: "  strake volume set db --reserve-space\n  strake volume set db --reserve-space=false\n  strake volume set train --emergency-reserve 1h",
		RunE: func(cmd *cobra.Command, args []string) error {
			setsReserve, setsEmergency := cmd.Flags().Changed("reserve-space"), cmd.Flags().Changed("emergency-reserve")
			if !setsReserve && !setsEmergency {
				return cli.Usagef("nothing to change: give --reserve-space or --emergency-reserve")
			}
			if setsEmergency {
				args[0] = a.AsAdministrator(args[0])
			}
			return a.WithVolume(cmd.Context(), "set volume", args[0], func(ctx context.Context, cell *client.Cell) (err error) {
				var v client.VolumeInfo
				if setsEmergency {
					v, err = cell.ReleaseEmergencyReserve(ctx, args[0], emergency)
				}
				if setsReserve && err == nil {
					v, err = cell.ReserveSpace(ctx, args[0], reserve)
				}
				if err != nil {
					return err
				}
				return a.Print(v, func(w io.Writer) { volumePairs(w, v) })
			})
		},
	}
	c.Flags().BoolVar(&reserve, "reserve-space", false, reserveSpaceHelp+"; =false ends that")
	c.Flags().DurationVar(&emergency, "emergency-reserve", 0, "let it use the emergency reserve for this long, up to 24h; 0 ends that")
	return c
}

func guaranteeText(v client.VolumeInfo) string {
	if v.GuaranteedBytes == 0 {
		return ""
	}
	return layout.SizeText(v.GuaranteedBytes) + " are reserved for its whole size, with parity and room for garbage collection"
}

func emergencyText(v client.VolumeInfo) string {
	if v.EmergencyUntil.IsZero() {
		return ""
	}
	return "it may use the emergency reserve until " + v.EmergencyUntil.Format("2006-01-02 15:04:05 UTC")
}
