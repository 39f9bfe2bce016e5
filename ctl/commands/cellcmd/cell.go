package cellcmd

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/activity"
	"strake/ctl/cli"
	"strake/internal/discovery"
	"strake/internal/errs"
)

func (a *app) cellCommand() *cobra.Command {
	return cli.Group("cell", "list the cells of a fleet, manage a cell's settings, and finalize its upgrade", a.cellList(), a.cellShow(), a.cellSet(), a.cellReleases(), a.cellFinalize())
}

func (a *app) cellList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list the cells registered in etcd", Args: cli.ExactArgs(0),
		Long: `List the cells registered in etcd, each with its status. Name etcd with --cell etcd://HOST,HOST.
When --cell names etcd but no cell, a command on a volume finds the volume's cell by itself.`,
		Example: "  strake cell ls --cell etcd://e1,e2,e3\n  strake cell ls --cell 'etcd://e1?ca=/etc/etcd/ca.pem&user=strake&password-file=/etc/strake/etcd.password' -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !discovery.IsURL(a.Config.Cell) {
				return errs.New(errs.InvalidArgument, "list cells", "%s names a single cell, but a fleet is listed in etcd", a.Config.Cell).
					WithHint("use --cell etcd://HOST:PORT")
			}
			list, err := client.Fleet(cmd.Context(), a.ClientConfig())
			if err != nil {
				return err
			}
			return a.Print(map[string]any{"cells": cli.OrEmpty(list)}, func(w io.Writer) { cellTable(w, list) })
		},
	}
}

func cellTable(w io.Writer, list []client.FleetCell) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no cells; start one: strake meta serve --dir DIR --cell etcd://HOST:PORT/CELL")
		return
	}
	var rows [][]string
	for _, c := range list {
		rows = append(rows, []string{c.Name, cmp.Or(c.ID, "not formed"), activity.HealthText(c.Health, c.ServersUp), fmt.Sprintf("%d up, %d down", c.ServersUp, c.ServersDown),
			strconv.FormatUint(c.Volumes, 10), strings.Join(c.Servers, ",")})
	}
	cli.Table(w, []string{"CELL", "ID", "HEALTH", "CHUNK SERVERS", "VOLUMES", "METADATA SERVERS"}, rows)
	for _, c := range list {
		if c.Error != "" {
			fmt.Fprintf(w, "\n! %s: %s\n", c.Name, c.Error)
		}
	}
}
