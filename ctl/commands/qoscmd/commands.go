package qoscmd

import (
	"github.com/spf13/cobra"

	"strake/ctl/cli"
)

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.classCommand(), a.reserveCommand(), a.topCommand(), a.sloCommand()}
}

// CalibrateCommand returns `server calibrate`.
func CalibrateCommand(a *cli.App) *cobra.Command { return (&app{a}).serverCalibrate() }

// ExplainClassCommand returns `explain class`.
func ExplainClassCommand(a *cli.App) *cobra.Command { return (&app{a}).explainClass() }
