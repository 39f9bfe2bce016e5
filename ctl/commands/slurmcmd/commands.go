package slurmcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/commands/agentcmd"
	"strake/ctl/csi/launcher"
	"strake/ctl/slurm"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/node/export/attach"
)

// syncTimeout is less than the 30 s between Slurm's calls, so that runs do not pile up.
const syncTimeout = 25 * time.Second

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{cli.Group("slurm", "give Slurm jobs the storage that their #STRAKE directives ask for", a.checkCommand(),
		a.stageInCommand(), a.preRunCommand(), a.teardownCommand(), a.syncCommand(), a.prologCommand(), a.epilogCommand())}
}

func (a *app) checkCommand() *cobra.Command {
	return &cobra.Command{
		Use: "check SCRIPT", Short: "check the directives of a batch script, and show what they ask for", Args: cli.ExactArgs(1),
		Long: `Check the #STRAKE directives of a batch script, as Slurm does at submission. It needs neither
Slurm nor the cell, so it does not find out whether a dataset or a class exists.`,
		Example: "  strake slurm check train.sbatch",
		RunE: func(_ *cobra.Command, args []string) error {
			script, err := os.Open(args[0])
			if err != nil {
				return errs.As(err, errs.NotFound, "read the script")
			}
			defer script.Close()
			r, err := slurm.ParseRequest(script)
			if err != nil {
				return err
			}
			return a.Print(r, func(w io.Writer) { cli.Pairs(w, requestLines(r)) })
		},
	}
}

func requestLines(r slurm.Request) [][2]string {
	lines := [][2]string{{"class", r.Class}, {"tier", r.Tier}, {"datasets", strings.Join(r.Datasets, ", ")}}
	if len(r.FileSystems) > 0 {
		lines = append(lines, [2]string{"file systems", strings.Join(r.FileSystems, ", ")})
	}
	if r.NoPrefetch {
		lines = append(lines, [2]string{"prefetch", "no"})
	}
	if r.Rate != (client.Rate{}) {
		lines = append(lines, [2]string{"reservation", qos.Rate(r.Rate).String()})
	}
	if r.Scratch > 0 {
		lines = append(lines, [2]string{"scratch", layout.SizeText(uint64(r.Scratch)) + " on each node"})
	}
	return lines
}

// site reads the configuration. Users get the tenants that the node agent gives them.
func (a *app) site(cmd *cobra.Command) (slurm.Site, error) {
	tenants, err := agentcmd.Tenants(cmd.Root())
	dial := func(ctx context.Context, tenant string) (*client.Cell, error) {
		cfg := a.ClientConfig()
		cfg.Tenant = tenant
		return client.Dial(ctx, cfg)
	}
	return slurm.Site{Slurm: slurm.Commands{}, Dial: dial, Tenants: tenants, Tenant: a.Config.Tenant, Logger: a.Logger()}, err
}

// withJobID completes a command whose argument is a job's ID.
func withJobID(c *cobra.Command, run func(*cobra.Command, slurm.JobID) error) *cobra.Command {
	c.Args, c.Example = cli.ExactArgs(1), "  strake slurm "+c.Name()+" 4711"
	c.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := slurm.ParseJobID(args[0])
		if err != nil {
			return cli.Usage(err)
		}
		return run(cmd, id)
	}
	return c
}

// forJob completes a command that a hook runs for a job.
func (a *app) forJob(c *cobra.Command, run func(*cobra.Command, slurm.Site, slurm.JobID) error) *cobra.Command {
	return withJobID(c, func(cmd *cobra.Command, id slurm.JobID) error {
		site, err := a.site(cmd)
		if err != nil {
			return err
		}
		return run(cmd, site, id)
	})
}

func (a *app) stageInCommand() *cobra.Command {
	return a.forJob(&cobra.Command{
		Use: "stage-in JOB", Short: "wait until a job's datasets are on flash and its bandwidth is reserved",
		Long: `Wait until a pending job's datasets are on flash and its reservation is admitted. Meanwhile, the
job's AdminComment says why it waits. burst_buffer.lua runs this command.`,
	}, func(cmd *cobra.Command, site slurm.Site, id slurm.JobID) error {
		return a.printPlan(slurm.Controller{Site: site}.StageIn(cmd.Context(), id))
	})
}

func (a *app) preRunCommand() *cobra.Command {
	return a.forJob(&cobra.Command{
		Use: "pre-run JOB", Short: "confirm that a job still has its datasets and its bandwidth",
		Long: `Confirm, without waiting, that a job that is about to start still has what stage-in got for it.
burst_buffer.lua runs this command, and Slurm requeues the job if it fails.`,
	}, func(cmd *cobra.Command, site slurm.Site, id slurm.JobID) error {
		return a.printPlan(slurm.Controller{Site: site}.PreRun(cmd.Context(), id))
	})
}

func (a *app) printPlan(p slurm.Plan, err error) error {
	if err != nil {
		return err
	}
	return a.Print(p, func(w io.Writer) {
		cli.Pairs(w, append([][2]string{{"job", p.Job}, {"tenant", p.Tenant}}, requestLines(p.Request)...))
	})
}

func (a *app) teardownCommand() *cobra.Command {
	var hurry, yes bool
	c := a.forJob(&cobra.Command{
		Use: "teardown JOB --yes", Short: "release a job's reservation and delete its scratch volumes",
		Long: `Release a job's reservation and delete its scratch volumes, once its processes have ended or
three minutes have passed. burst_buffer.lua runs this command.`,
	}, func(cmd *cobra.Command, site slurm.Site, id slurm.JobID) error {
		if !yes {
			return errs.New(errs.InvalidArgument, "", "job %s would lose its reservation and all its scratch data, even if it is running", id).WithHint("add --yes")
		}
		return a.printChanges(slurm.Controller{Site: site}.Teardown(cmd.Context(), id, hurry))
	})
	c.Example += " --yes"
	c.Flags().BoolVar(&hurry, "hurry", false, "do not wait for the job's processes")
	c.Flags().BoolVar(&yes, "yes", false, "confirm that the scratch data is lost")
	return c
}

func (a *app) syncCommand() *cobra.Command {
	return &cobra.Command{
		Use: "sync", Short: "renew the reservations of live jobs, and free what ended jobs have left", Args: cli.ExactArgs(0),
		Long: `Compare the cell with Slurm's queue. Renew the reservations of live jobs, and free the reservations
and scratch volumes of jobs that have ended or are held. burst_buffer.lua runs this command every 30 s.`,
		Example: "  strake slurm sync",
		RunE: func(cmd *cobra.Command, _ []string) error {
			site, err := a.site(cmd)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), syncTimeout)
			defer cancel()
			return a.printChanges(slurm.Controller{Site: site}.Sync(ctx))
		},
	}
}

func (a *app) printChanges(c slurm.Changes, err error) error {
	if err != nil {
		return err
	}
	return a.Print(c, func(w io.Writer) {
		cli.Pairs(w, [][2]string{{"renewed", strings.Join(c.Renewed, " ")}, {"restored", strings.Join(c.Restored, " ")},
			{"released", strings.Join(c.Released, " ")}, {"removed", strings.Join(c.Removed, " ")}})
	})
}

// onNode completes a command that also runs with a configuration that does not load: such a
// mistake must stop neither jobs without directives nor an unmount.
func (a *app) onNode(c *cobra.Command, run func(*cobra.Command, slurm.Node, slurm.JobID) error) *cobra.Command {
	badConfig := a.DeferConfigError(c)
	return withJobID(c, func(cmd *cobra.Command, id slurm.JobID) error {
		site, err := a.site(cmd)
		return run(cmd, slurm.Node{Site: site, Name: os.Getenv("SLURMD_NODENAME"), Cell: a.Config.Cell, Dir: slurm.JobsDir,
			Host: attach.Local(site.Logger), BadConfig: cmp.Or(badConfig(), err)}, id)
	})
}

func (a *app) prologCommand() *cobra.Command {
	return a.onNode(&cobra.Command{
		Use: "prolog JOB", Short: "mount a job's datasets and scratch space on this node",
		Long: `Mount a job's datasets and scratch space below ` + slurm.JobsDir + `/JOB, and start to prefetch.
Slurm's prolog runs this command, as root. After a failure, the job's tasks print the cause and
do not start. The command itself fails only if the node is at fault.`,
	}, func(cmd *cobra.Command, n slurm.Node, id slurm.JobID) error {
		if n.Name == "" {
			return cli.Usagef("SLURMD_NODENAME is not set: this command is for Slurm's prolog")
		}
		n.Launcher = launcher.Self(cmd, n.Logger)
		p, err := n.Prolog(cmd.Context(), id)
		if err != nil {
			return err
		}
		return a.Print(p, func(w io.Writer) { fmt.Fprintln(w, p.Failure+strings.Join(p.Environment, "\n")) })
	})
}

func (a *app) epilogCommand() *cobra.Command {
	return a.onNode(&cobra.Command{
		Use: "epilog JOB", Short: "unmount a job's datasets and scratch space on this node",
		Long: `Stop a job's prefetching, unmount its datasets and discard its scratch space. It does not wait
for the cell. Slurm's epilog runs this command, as root.`,
	}, func(cmd *cobra.Command, n slurm.Node, id slurm.JobID) error {
		if err := n.Epilog(cmd.Context(), id); err != nil {
			return err
		}
		return a.Print(map[string]slurm.JobID{"released": id}, func(w io.Writer) { fmt.Fprintf(w, "job %s has no storage on this node\n", id) })
	})
}
