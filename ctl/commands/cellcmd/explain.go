package cellcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/ctl/commands/qoscmd"
)

func (a *app) explainCommand() *cobra.Command {
	return cli.Group("explain", "explain the state of a volume or a class", a.explainVolume(), qoscmd.ExplainClassCommand(a.App))
}

func (a *app) explainVolume() *cobra.Command {
	return &cobra.Command{
		Use: "volume NAME", Short: "explain a volume's health and what it is waiting for", Args: cli.ExactArgs(1),
		Example: "  strake explain volume train",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithVolume(cmd.Context(), "explain volume", args[0], func(ctx context.Context, cell *client.Cell) error {
				e, err := cell.ExplainVolume(ctx, args[0])
				if err != nil {
					return err
				}
				return a.Print(e, func(w io.Writer) { explained(w, e) })
			})
		},
	}
}

func explained(w io.Writer, e client.Explanation) {
	state := "healthy"
	if !e.Healthy {
		state = "not healthy"
	}
	fmt.Fprintf(w, "%s is %s (%s)\n\n", e.Volume.Name, state, activity.StateText(e.Volume.State))
	for _, f := range e.Findings {
		mark := " "
		if f.Bad {
			mark = "!"
		} else if f.Warning {
			mark = "  warning:"
		}
		fmt.Fprintf(w, "%s %s\n", mark, f.Text)
		if f.Hint != "" {
			cli.Hanging(w, "    try: ", f.Hint)
		}
	}
}
