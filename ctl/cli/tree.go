package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// introduction opens `strake --help`.
const introduction = `strake stores the datasets, checkpoints and files of GPU jobs. It stripes them with Reed-Solomon
coding over the servers of a cluster, which is called a cell.

Start a test cell on this machine:      strake dev
Import a directory as a dataset:        strake dataset import images@v1 DIR
Create a file system for results:       strake fs create runs --size 1GiB
Mount a file system or a dataset:       strake mount runs ./runs
List the checkpoints that jobs saved:   strake checkpoint ls
Check the cell's health:                strake status`

// helpGroups are the headings of `strake --help` and the commands under each.
var helpGroups = []struct {
	title    string
	commands []string
}{
	{"Start here", []string{"dev", "dataset", "fs", "mount", "checkpoint", "status"}},
	{"Mounts and the node cache", []string{"remount", "prefetch", "cache"}},
	{"Volumes", []string{"volume", "snapshot", "tag"}},
	{"Block devices and exports", []string{"attach", "detach", "nbd", "nvme"}},
	{"Backups and archives in an S3 store", []string{"archive", "stage", "policy", "standby"}},
	{"Monitoring", []string{"health", "events", "explain", "top", "console"}},
	{"Servers and maintenance", []string{"cell", "server", "device", "rebuild", "rebalance", "scrub", "doctor", "support"}},
	{"Quality of service", []string{"class", "reserve", "slo"}},
	{"Job schedulers", []string{"slurm"}},
	{"Security", []string{"access", "ca", "login", "tenant", "audit"}},
	{"Daemons", []string{"meta", "chunkd", "agent", "csi"}},
	{"Tools", []string{"bench", "profile", "plan", "config", "version", "completion", "help"}},
}

// aliases lists the alternative names of each subcommand (verb). They apply in every command group (noun)
// that has the subcommand.
var aliases = map[string][]string{
	"ls":     {"list"},
	"rm":     {"delete", "remove", "del"},
	"show":   {"info", "describe", "inspect"},
	"add":    {"create"},
	"status": {"info", "show"},
}

// groupCommands puts the top-level commands under their headings.
func groupCommands(root *cobra.Command) {
	for _, g := range helpGroups {
		for _, c := range root.Commands() {
			if !slices.Contains(g.commands, c.Name()) {
				continue
			}
			c.GroupID = g.title
			if !root.ContainsGroup(g.title) {
				root.AddGroup(&cobra.Group{ID: g.title, Title: g.title + ":"})
			}
		}
		if slices.Contains(g.commands, "help") {
			root.SetHelpCommandGroupID(g.title)
		}
	}
}

// commonFlags are the global flags that the help of every command shows.
var commonFlags = []string{"cell", "output"}

// shortenGlobalFlags shows the global flags other than commonFlags only in the root command's help, because
// they would take more room than most commands' own flags. They are hidden only while the help is printed,
// so completion, suggestions and manual pages still have them.
func shortenGlobalFlags(root *cobra.Command) {
	printUsage := root.UsageFunc()
	hide := func(hidden bool) {
		root.PersistentFlags().VisitAll(func(f *pflag.Flag) {
			f.Hidden = hidden && !slices.Contains(commonFlags, f.Name)
		})
	}
	root.SetUsageFunc(func(c *cobra.Command) error {
		if c == root {
			return printUsage(c)
		}
		hide(true)
		defer hide(false)
		err := printUsage(c)
		c.Println("\nUse \"strake --help\" for the other global flags, such as --tenant, --credentials and --config.")
		return err
	})
}

// EachCommand calls visit for c and every command below it.
func EachCommand(c *cobra.Command, visit func(*cobra.Command)) {
	visit(c)
	for _, sub := range c.Commands() {
		EachCommand(sub, visit)
	}
}

// addAliases gives a verb its aliases, except those that a sibling command already uses.
func addAliases(c *cobra.Command) {
	if !c.HasParent() || !c.Parent().HasParent() {
		return
	}
	for _, alias := range aliases[c.Name()] {
		if Child(c.Parent(), alias) == nil {
			c.Aliases = append(c.Aliases, alias)
		}
	}
}

// acceptYes lets scripts give --yes to every rm, even to one that destroys nothing and so does not ask.
func acceptYes(c *cobra.Command) {
	if c.Name() == "rm" && c.Flags().Lookup("yes") == nil {
		c.Flags().Bool("yes", false, "not needed")
		c.Flags().Lookup("yes").Hidden = true
	}
}

// Child returns the command below c with a name or alias, or nil.
func Child(c *cobra.Command, name string) *cobra.Command {
	for _, sub := range c.Commands() {
		if sub.Name() == name || sub.HasAlias(name) {
			return sub
		}
	}
	return nil
}

// NounAnnotation marks the commands that only group subcommands.
const NounAnnotation = "noun"

// Group returns a command (a noun, such as volume) that only groups subcommands (verbs, such as create).
func Group(use, short string, verbs ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Annotations: map[string]string{NounAnnotation: use}, RunE: runNoun}
	c.AddCommand(verbs...)
	return c
}

// runNoun runs when a noun is given without one of its verbs.
func runNoun(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return unknownCommand(cmd, args)
	}
	return missingVerb(cmd)
}
