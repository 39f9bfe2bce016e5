package doctorcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/ctl/doctor"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/rdma"
)

type app struct{ *cli.App }

// Commands returns this package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.doctorCommand(), cli.Group("support", "collect diagnostics", a.bundleCommand())}
}

// report is the result of `strake doctor`.
type report struct {
	Roles     []doctor.Role    `json:"roles"`
	Problems  int              `json:"problems"`
	Warnings  int              `json:"warnings"`
	Unchecked int              `json:"unchecked"`
	Findings  []doctor.Finding `json:"findings"`
}

func (a *app) doctorCommand() *cobra.Command {
	var o options
	var strict bool
	c := &cobra.Command{
		Use: "doctor", Short: "check this server or GPU node, and say how to fix what is wrong", Args: cli.ExactArgs(0),
		Long: `Check this machine: file systems, write caches, limits, io_uring, kernel modules, MTU, ports,
RDMA, PFC, ECN, GPUDirect Storage, certificates, clock and versions. It changes nothing, needs
neither root nor a cell, and lists what it could not check.

It checks the roles of the daemons that are running or enabled, and of a GPU node if there is
a GPU. With none of these, it checks a node and the servers in the configuration file.
If a cell is given or configured, it ignores the daemons of other cells.

It exits with 1 if it finds a problem. Warnings count only with --strict.`,
		Example: "  strake doctor\n  strake doctor --role node\n  strake doctor --device /mnt/nvme0 --device /mnt/nvme1 --offline -o json",
		// A configuration that does not load is reported as a finding, and the other checks still run.
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			o.badConfig = cmd.Root().PersistentPreRunE(cmd, args)
			if a.Format != "text" && !a.JSON() {
				return o.badConfig
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, r, err := a.examine(cmd, o)
			if err != nil {
				return err
			}
			if r.Problems > 0 || strict && r.Warnings > 0 {
				a.Exit = cli.ExitFailed
			}
			return a.Print(r, r.text)
		},
	}
	o.add(c)
	c.Flags().BoolVar(&strict, "strict", false, "exit with 1 for warnings too")
	return c
}

// examine runs the checks.
func (a *app) examine(cmd *cobra.Command, o options) (*doctor.Exam, report, error) {
	e := &doctor.Exam{Machine: doctor.ThisMachine(), Version: a.Program.Version, Credentials: identity.Roots(a.Config.Credentials)}
	if _, err := o.named(); err != nil { // before the cell is asked, which can take seconds
		return nil, report{}, err
	}
	e.RDMA, _ = a.RDMAHost(nil) // the check of the configuration reports the error
	e.WantsRDMA = a.Config.RDMA.Mode != rdma.Off
	e.Cell = a.askCell(cmd.Context(), o, e.RDMA)
	o.members = e.Cell.Members
	services, notes, err := a.services(cmd, e.Machine, o)
	if err != nil {
		return nil, report{}, err
	}
	e.Services = services
	if o.badConfig != nil {
		notes = append(notes, doctor.Finding{Check: "config", Status: doctor.Problem, Message: o.badConfig.Error(),
			Remedy: strings.TrimSpace(errs.HintOf(o.badConfig) + "\ncorrect it; until then, the checks use defaults")})
	} else if _, err := a.commandItem(cmd, "", "config check").Collect(cmd.Context()); err != nil {
		notes = append(notes, doctor.Finding{Check: "config", Status: doctor.Problem, Message: err.Error(), Remedy: "correct it, and run: strake config check"})
	}
	r := report{Findings: append(notes, e.Run(cmd.Context())...)}
	for _, s := range services {
		r.Roles = append(r.Roles, s.Role)
	}
	r.Roles = slices.Compact(r.Roles)
	count := map[doctor.Status]int{}
	for i, f := range r.Findings {
		r.Findings[i].Message, r.Findings[i].Remedy = cli.HideTokens(f.Message), cli.HideTokens(f.Remedy)
		count[f.Status]++
	}
	r.Problems, r.Warnings, r.Unchecked = count[doctor.Problem], count[doctor.Warning], count[doctor.Unchecked]
	return e, r, context.Cause(cmd.Context())
}

// policy returns a client's network policy. On a server that has no client credentials, it uses the
// server's own.
func (a *app) policy() (network.Policy, error) {
	own, err := identity.Find(a.Config.Credentials, append(identity.ClientRoles(), identity.Chunk, identity.Meta)...)
	return network.Policy{Network: a.Program.Network, Credentials: own, PlainLoopback: a.Config.Credentials == ""}, err
}

func (a *app) askCell(ctx context.Context, o options, host *rdma.Host) doctor.Cell {
	cell := doctor.Cell{Address: a.Config.Cell}
	switch policy, err := a.policy(); {
	case o.offline:
		cell.Skipped = errors.New("--offline")
	case o.badConfig != nil:
		cell.Skipped = errors.New("the configuration does not load")
	case err != nil:
		cell.Skipped = err
	default:
		policy.RDMA = host
		if policy.Credentials == nil {
			policy.Credentials = a.FromAgent()
		}
		cell = doctor.AskCell(ctx, a.Config.Cell, policy)
	}
	cell.Chosen = o.badConfig == nil && a.CellChosen()
	return cell
}

// text lists the findings with the most serious last, where they stay on the screen.
func (r report) text(w io.Writer) {
	for _, status := range []doctor.Status{doctor.OK, doctor.Unchecked, doctor.Warning, doctor.Problem} {
		some := false
		for _, f := range r.Findings {
			if f.Status != status {
				continue
			}
			some = true
			lead := fmt.Sprintf("%-10s %-13s", f.Status, f.Check)
			cli.Hanging(w, lead, printable(f.Message))
			if f.Remedy != "" {
				cli.Hanging(w, strings.Repeat(" ", len(lead))+"try: ", printable(f.Remedy))
			}
		}
		if some {
			fmt.Fprintln(w)
		}
	}
	var roles []string
	for _, role := range r.Roles {
		roles = append(roles, string(role))
	}
	fmt.Fprintf(w, "checked as %s: %s, %s, %d unchecked\n", strings.Join(roles, ", "),
		layout.CountText(r.Problems, "problem", "problems"), layout.CountText(r.Warnings, "warning", "warnings"), r.Unchecked)
}

// printable replaces the control characters in paths and in servers' replies, so that they do not reach the
// terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && unicode.IsControl(r) {
			return '?'
		}
		return r
	}, text)
}
