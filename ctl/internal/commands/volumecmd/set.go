package volumecmd

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/internal/commands/cli"
	"strake/internal/layout"
	"strake/internal/qos"
)

const reserveSpaceHelp = "guarantee the space for its whole size, whatever other volumes write"

// settings are the flags of volume set.
type settings struct {
	class     string
	limit     cli.Size
	limitOps  int64
	reserve   bool
	emergency time.Duration
}

func (a *app) volumeSet() *cobra.Command {
	var s settings
	c := &cobra.Command{
		Use: "set NAME", Short: "change a volume's settings", Args: cli.ExactArgs(1),
		Long: `Change the settings that are given.

The class and the limits also cover the volume's snapshots and tags, and reach open handles within a
second. A handle that was opened with a class of its own keeps that. A limit is for the reads and writes
of all clients together, without parity.

--emergency-reserve lets one volume of a full cell write a little more, so that its file system can
be mounted, files deleted and fstrim run. Stop the programs that filled it first, or they use up the
reserve too. The first release gives a third of it, and one after that is used up gives the rest.
Only an administrator can release it.`,
		Example: "  strake volume set db --class inference\n  strake volume set scratch --limit 200MiB --limit-iops 5000\n" +
			"  strake volume set db --reserve-space\n  strake volume set db --reserve-space=false\n  strake volume set train --emergency-reserve 1h",
		RunE: func(cmd *cobra.Command, args []string) error {
			given := cmd.Flags().Changed
			if !slices.ContainsFunc([]string{"class", "limit", "limit-iops", "reserve-space", "emergency-reserve"}, given) {
				return cli.Usagef("nothing to change: give --class, --limit, --limit-iops, --reserve-space or --emergency-reserve")
			}
			if s.class = strings.TrimSpace(s.class); s.class == "" && given("class") {
				return cli.Usagef("--class is empty; `strake class ls` lists the classes")
			}
			a.WarnOfTinyRates(cmd.Flags())
			if given("emergency-reserve") {
				args[0] = a.AsAdministrator(args[0])
			}
			return a.WithVolume(cmd.Context(), "set volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				v, err := s.apply(ctx, cell, args[0], given)
				if err != nil {
					return err
				}
				return a.Print(v, func(w io.Writer) { volumePairs(w, v) })
			})
		},
	}
	c.Flags().StringVar(&s.class, "class", "", "default class")
	c.Flags().Var(&s.limit, "limit", "maximum bytes per second; at least 256KiB; 0: unlimited")
	c.Flags().Int64Var(&s.limitOps, "limit-iops", 0, "maximum reads and writes per second; 0: unlimited")
	c.Flags().BoolVar(&s.reserve, "reserve-space", false, reserveSpaceHelp+"; =false ends that")
	c.Flags().DurationVar(&s.emergency, "emergency-reserve", 0, "let it use the emergency reserve for this long, up to 24h; 0 ends that")
	return c
}

func (s *settings) apply(ctx context.Context, cell *client.Cell, name string, given func(flag string) bool) (v client.VolumeInfo, err error) {
	change := client.QoSChange{Class: s.class}
	if given("limit") {
		change.LimitBytes = new(int64(s.limit))
	}
	if given("limit-iops") {
		change.LimitOps = &s.limitOps
	}
	if change != (client.QoSChange{}) {
		v, err = cell.SetVolumeQoS(ctx, name, change)
	}
	if given("emergency-reserve") && err == nil {
		v, err = cell.ReleaseEmergencyReserve(ctx, name, s.emergency)
	}
	if given("reserve-space") && err == nil {
		v, err = cell.ReserveSpace(ctx, name, s.reserve)
	}
	return v, err
}

func limitText(v client.VolumeInfo) string {
	if v.Limit == (client.Rate{}) {
		return ""
	}
	return qos.Rate(v.Limit).String()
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
