package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/ctl/hostio"
	"strake/internal/configfile"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/rdma"
)

const (
	DefaultCell   = configfile.DefaultCell
	defaultConfig = configfile.DefaultPath
)

var (
	rdmaKeys   = []string{"rdma", "rdma-device", "rdma-memory", "rdma-pkey"}
	globalKeys = append([]string{"cell", "class", "tenant", "credentials", "trusted-fabric"}, rdmaKeys...)
)

// daemonSections are the tables of the configuration file. The flags of these daemons can be set there, and
// in variables such as STRAKE_META_DIR.
var daemonSections = []string{"meta", "chunkd", "agent", "dev"}

// config holds the settings from flags, variables and the configuration file, in that order of precedence.
type config struct {
	Cell          string
	FileCell      string // what Cell would be without flags and variables
	Class         string
	Job           string // the job whose reservation the I/O counts against
	Tenant        string // the tenant that clients act for; empty means the certificate decides
	Credentials   string // an absolute path, identity.None or empty
	TrustedFabric bool
	RDMA          rdma.Settings

	file string            // the file that was read, empty when there is none
	text string            // its content
	from map[string]string // setting -> flag, variable, file or "default"
	all  map[string]string // setting -> value
}

// loadConfig reads the configuration for a command. It also sets the daemon flags that were not given on the
// command line.
func loadConfig(cmd *cobra.Command, lookup func(string) string) (config, error) {
	getenv := func(name string) string { return configfile.VariableText(lookup(name)) }
	c := config{from: map[string]string{}, all: map[string]string{}}
	values, err := c.read(cmd.Context(), cmd.Flags(), getenv)
	// Some commands have a --tenant of their own, with another meaning. Tenant is set before err is checked
	// because other commands continue after an error.
	c.Tenant = strings.TrimSpace(c.choose(cmd.Root().PersistentFlags(), getenv, "tenant", values.Tenant, ""))
	if err != nil {
		return c, err
	}
	c.Cell = c.choose(cmd.Flags(), getenv, "cell", strings.Join(configfile.Texts(values.Cell), ","), DefaultCell)
	c.FileCell = cmp.Or(strings.Join(configfile.Texts(values.Cell), ","), DefaultCell)
	c.Class = c.choose(cmd.Flags(), getenv, "class", strings.TrimSpace(values.Class), "")
	c.Job = strings.TrimSpace(c.choose(cmd.Flags(), getenv, "job", "", ""))
	if err := c.chooseSecurity(cmd.Flags(), getenv, values); err != nil {
		return c, err
	}
	if err := c.chooseRDMA(cmd.Flags(), getenv, values); err != nil {
		return c, err
	}
	c.useSavedCell(cmd)
	for _, section := range daemonSections {
		daemon := daemonOf(cmd.Root(), section)
		if daemon == nil {
			continue
		}
		if err := c.fill(daemon, section, values.Section(section), getenv); err != nil {
			return c, err
		}
	}
	return c, nil
}

// ProcessClass returns Class, or "" if Class comes from the configuration file. The file's class applies
// only to new volumes and prefetches.
func (c *config) ProcessClass() string {
	if c.from["class"] == c.file {
		return ""
	}
	return c.Class
}

// read reads the configuration file. A file that the user named must exist; the default file may be missing.
func (c *config) read(ctx context.Context, flags *pflag.FlagSet, getenv func(string) string) (configfile.Values, error) {
	path, asked := defaultConfig, false
	if v := getenv("STRAKE_CONFIG"); v != "" {
		path, asked = v, true
	}
	if f := flags.Lookup("config"); f != nil && f.Changed {
		path, asked = f.Value.String(), true
	}
	var values configfile.Values
	var unknown []string
	var err error
	c.text, err = hostio.Await(ctx, func() (string, error) { return configText(path, getenv) }) // It may be a pipe.
	if err == nil {
		values, unknown, err = configfile.Decode(c.text)
	}
	switch {
	case Interrupted(ctx, err):
		return values, errs.Wrap(err, "read configuration %s", path)
	case errors.Is(err, fs.ErrNotExist) && !asked:
		return values, nil
	case errors.Is(err, fs.ErrNotExist):
		return values, errs.As(err, errs.NotFound, "read configuration %s", path).(*errs.Error).
			WithHint("check the path in --config or STRAKE_CONFIG")
	case err != nil:
		return values, errs.As(err, errs.InvalidArgument, "read configuration %s", path)
	}
	c.file = path
	return values, c.refuse(unknown, slices.Concat(globalKeys, daemonSections))
}

// refuse rejects a file with unknown keys, so that a misspelled setting is not ignored.
func (c *config) refuse(unknown, known []string) error {
	if len(unknown) == 0 {
		return nil
	}
	slices.Sort(unknown)
	hint := fmt.Sprintf("the keys are %s, at the top of the file, and each daemon's flags under [%s]", strings.Join(globalKeys, ", "), strings.Join(daemonSections, "], ["))
	if _, key, _ := strings.Cut(unknown[0], "."); slices.Contains(globalKeys, key) {
		hint = "move " + key + " to the top of the file, above the first [section]"
	} else if similar := closest(unknown[0], known); len(similar) > 0 {
		hint = didYouMean(similar) + "\n" + hint
	}
	return errs.New(errs.InvalidArgument, "read configuration "+c.file, "unknown keys: %s", strings.Join(unknown, ", ")).WithHint("%s", hint)
}

// choose returns a global setting.
func (c *config) choose(flags *pflag.FlagSet, getenv func(string) string, key, inFile, otherwise string) string {
	value, from := otherwise, "default"
	if inFile != "" {
		value, from = inFile, c.file
	}
	if variable := VariableOf(key); getenv(variable) != "" {
		value, from = getenv(variable), variable
	}
	if f := flags.Lookup(key); f != nil && f.Changed {
		value, from = f.Value.String(), "--"+key
	}
	c.all[key], c.from[key] = value, from
	return value
}

// chooseSecurity resolves the settings for TLS.
func (c *config) chooseSecurity(flags *pflag.FlagSet, getenv func(string) string, file configfile.Values) (err error) {
	c.Credentials, err = configfile.CredentialsDir(c.choose(flags, getenv, "credentials", file.Credentials, ""), getenv("HOME"))
	if err != nil {
		return err
	}
	fabric := c.choose(flags, getenv, "trusted-fabric", strings.Join(configfile.Texts(file.TrustedFabric), ","), "false")
	fabric, err = canonicalSwitch("true", "false")(fabric)
	c.TrustedFabric = fabric == "true"
	return errs.As(err, errs.InvalidArgument, "read trusted-fabric from %s", c.from["trusted-fabric"])
}

// chooseRDMA resolves the settings for RDMA. It also sets their variables, for the agents, benchmark
// workers and other clients that this process starts.
func (c *config) chooseRDMA(flags *pflag.FlagSet, getenv func(string) string, file configfile.Values) (err error) {
	choose := func(key string, inFile any, otherwise string) string {
		return c.choose(flags, getenv, key, strings.Join(configfile.Texts(inFile), ","), otherwise)
	}
	c.RDMA, err = rdma.Parse(choose("rdma", file.RDMA, string(rdma.Auto)), choose("rdma-device", file.RDMADevice, ""),
		choose("rdma-memory", file.RDMAMemory, strings.ReplaceAll(layout.SizeText(rdma.DefaultMemory), " ", "")),
		choose("rdma-pkey", file.RDMAPKey, ""))
	var sources []string
	for _, key := range rdmaKeys {
		if c.from[key] == "default" {
			continue
		}
		sources = append(sources, c.from[key])
		if err == nil {
			err = os.Setenv(VariableOf(key), c.all[key])
		}
	}
	return errs.Wrap(err, "read the RDMA settings from %s", strings.Join(slices.Compact(sources), ", "))
}

// RDMAHost returns the rdma.Host for this command's own data connections. Fallbacks to TCP are logged to
// log, which may be nil.
func (a *App) RDMAHost(log *slog.Logger) (*rdma.Host, error) {
	if log == nil {
		return network.NewRDMA(a.Program.Network, a.Config.RDMA, nil)
	}
	return network.NewRDMA(a.Program.Network, a.Config.RDMA, func(server string, why *rdma.Fallback) { why.Log(log, server) })
}

// checkRDMA warns if RDMA is configured but this program was built without it, and says which program to install.
func (a *App) checkRDMA(cmd *cobra.Command) error {
	host, err := a.RDMAHost(nil)
	asked := func(key string) bool { return a.Config.from[key] != "default" }
	if err == nil && host == nil && a.Config.RDMA.Mode == rdma.Auto && slices.ContainsFunc(rdmaKeys, asked) && !cmd.Hidden {
		a.Warnf("this program was built without RDMA, and uses TCP; %s", rdma.Install)
	}
	return err
}

// WarnOfAgentsRDMA warns that --rdma has no effect on an agent that is already running.
func (a *App) WarnOfAgentsRDMA() {
	if a.Config.from["rdma"] == "--rdma" {
		a.Warnf("--rdma %s does not apply: the data goes through the agent, which has its own setting", a.Config.RDMA.Mode)
	}
}

// CellChosen reports whether a flag, a variable, the configuration file or a login names the cell.
func (a *App) CellChosen() bool { return a.Config.from["cell"] != "default" }

// VariableOf returns the name of the environment variable for a setting.
func VariableOf(key string) string {
	return "STRAKE_" + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

// fill sets a daemon's flags from variables and the file.
func (c *config) fill(daemon *cobra.Command, section string, inFile map[string]any, getenv func(string) string) error {
	var failed error
	var known []string
	daemon.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Name == "help" {
			return
		}
		known = append(known, section+"."+f.Name)
		key, from := section+"."+f.Name, "default"
		variable := VariableOf(key)
		switch value, ok := inFile[f.Name]; {
		case f.Changed:
			from = "--" + f.Name
		case getenv(variable) != "":
			from = variable
			failed = errors.Join(failed, set(daemon, f, variable, strings.FieldsFunc(getenv(variable), func(r rune) bool { return r == ';' })))
		case ok:
			from = c.file
			failed = errors.Join(failed, set(daemon, f, c.file+", "+key, configfile.Texts(value)))
		}
		c.all[key], c.from[key] = f.Value.String(), from
	})
	if failed != nil {
		return failed
	}
	var unknown []string
	for name := range inFile {
		if !slices.Contains(known, section+"."+name) {
			unknown = append(unknown, section+"."+name)
		}
	}
	return c.refuse(unknown, known)
}

// set gives a flag one or several values. A flag that cannot be repeated gets them
// as one comma-separated list, so that none is dropped.
func set(daemon *cobra.Command, f *pflag.Flag, from string, values []string) error {
	if _, repeatable := f.Value.(pflag.SliceValue); !repeatable && len(values) > 1 {
		values = []string{strings.Join(values, ",")}
	}
	for _, v := range values {
		if err := daemon.Flags().Set(f.Name, strings.TrimSpace(v)); err != nil {
			return errs.As(err, errs.InvalidArgument, "read configuration from %s", from)
		}
	}
	return nil
}

// daemonOf returns the command that runs the named daemon.
func daemonOf(root *cobra.Command, noun string) *cobra.Command {
	for _, c := range root.Commands() {
		if c.Name() != noun {
			continue
		}
		for _, verb := range c.Commands() {
			if verb.Name() == "serve" {
				return verb
			}
		}
		return c
	}
	return nil
}

// lines lists setting, value and where the value came from.
func (c config) lines() [][]string {
	var rows [][]string
	for _, key := range c.keys() {
		rows = append(rows, []string{key, c.all[key], c.from[key]})
	}
	return rows
}

// keys returns the names of the settings, the global ones first.
func (c config) keys() []string {
	var keys []string
	for k := range c.all {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b string) int {
		return strings.Compare(fmt.Sprint(strings.Contains(a, "."), a), fmt.Sprint(strings.Contains(b, "."), b))
	})
	return keys
}
