package qoscmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/layout"
	"strake/internal/task"
)

func (a *app) serverCalibrate() *cobra.Command {
	var most time.Duration
	c := &cobra.Command{
		Use: "calibrate [ID|HOST]", Short: "measure the device performance of one server, or of all", Args: cobra.MaximumNArgs(1),
		Long: `Measure each device's read and write rates, with large requests and with 4 KiB blocks. It takes
at most ten seconds. Client I/O has priority during the measurement and counts toward the result.
Reservations are admitted against the results; server ls shows them and their age.`,
		Example: "  strake server calibrate\n  strake server calibrate 3 --for 2s",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && cli.CheckName("server", args[0]) != nil {
				return cli.CheckName("server", args[0])
			}
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) (err error) {
				var id uint64
				if len(args) > 0 {
					if id, err = cli.ServerID(ctx, cell, args[0]); err != nil {
						return err
					}
				}
				list, err := cell.Calibrate(ctx, id, most)
				if err != nil {
					return err
				}
				awaitReported(ctx, cell, list)
				return a.Print(map[string]any{"devices": cli.OrEmpty(list)}, func(w io.Writer) { calibrationTable(w, list) })
			})
		},
	}
	c.Flags().DurationVar(&most, "for", 8*time.Second, "maximum duration of the measurement, up to 8s")
	return c
}

// reportBackoff bounds the wait for the heartbeats that carry a calibration.
var reportBackoff = task.Backoff{First: 100 * time.Millisecond, Max: 100 * time.Millisecond, Timeout: 2 * time.Second}

// awaitReported waits until the leader has the results, so that the next command is admitted against them.
func awaitReported(ctx context.Context, cell *client.Cell, results []client.Calibration) {
	_ = reportBackoff.Retry(ctx, task.Real, func() (bool, error) { // the calibration itself has succeeded
		_, capacity, err := cell.Reservations(ctx, "")
		known := map[uint64]uint64{}
		for _, d := range capacity.Devices {
			known[d.Device] = uint64(d.Rate.Bytes)
		}
		return err == nil && slices.ContainsFunc(results, func(r client.Calibration) bool {
			return r.Error == "" && known[r.Device] != min(r.ReadBytes, r.WriteBytes)
		}), nil
	})
}

func calibrationTable(w io.Writer, list []client.Calibration) {
	var rows [][]string
	for _, d := range list {
		row := []string{strconv.FormatUint(d.Server, 10), strconv.FormatUint(d.Device, 10)}
		if d.Error != "" {
			rows = append(rows, append(row, d.Error))
			continue
		}
		rows = append(rows, append(row, layout.SizeText(d.ReadBytes)+"/s", layout.SizeText(d.WriteBytes)+"/s", fmt.Sprintf("%d/s", d.ReadOps), fmt.Sprintf("%d/s", d.WriteOps),
			(time.Duration(d.TookMs)*time.Millisecond).String()))
	}
	cli.Table(w, []string{"SERVER", "DEVICE", "READS", "WRITES", "4 KIB READS", "4 KIB WRITES", "TOOK"}, rows)
}

// CapacityText formats a device's measured capacity, with the method and the age of the measurement.
func CapacityText(c *client.DeviceCapacity) string {
	if c == nil {
		return "not measured"
	}
	text := fmt.Sprintf("%s (%s, %v ago)", RateText(c.Rate), c.How, c.Age)
	if c.Corrected {
		text += ", corrected by observed work"
	}
	return text
}
