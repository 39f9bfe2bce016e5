package doctorcmd

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/ctl/cli"
	"strake/ctl/doctor"
	"strake/internal/network"
	"strake/proto/agent/agentclient"
)

// controlOffset is the default distance from a chunk server's data port to its control port.
const controlOffset = 1000

var (
	allRoles = []doctor.Role{doctor.Meta, doctor.Chunk, doctor.Node, doctor.Gateway}
	// daemons maps each role to the command whose subcommand serve runs it, as in `strake meta serve`.
	daemons = map[doctor.Role]string{doctor.Meta: "meta", doctor.Chunk: "chunkd", doctor.Node: "agent", doctor.Gateway: "nvme"}
	// dirFlags name each role's directories.
	dirFlags = map[doctor.Role][]string{doctor.Meta: {"dir"}, doctor.Chunk: {"device"}, doctor.Node: {"cache-dir", "buffer-dir"}}
)

// options say what to check.
type options struct {
	roles, devices []string
	offline        bool
	badConfig      error
	members        []doctor.Member // the cell's metadata servers, if the cell was asked
}

func (o *options) add(c *cobra.Command) {
	c.Flags().StringSliceVar(&o.roles, "role", nil, "check for these roles: meta, chunk, node, gateway (default: those that the machine has)")
	c.Flags().StringArrayVar(&o.devices, "device", nil, "check this directory as a chunk server's device, instead of the configured ones; may be repeated")
	c.Flags().BoolVar(&o.offline, "offline", false, "do not contact the cell")
}

// named returns the roles that the flags ask for.
func (o options) named() (roles []doctor.Role, err error) {
	for _, text := range o.roles {
		name := strings.ToLower(strings.TrimSpace(text))
		i := slices.IndexFunc(allRoles, func(r doctor.Role) bool { return name == string(r) || name == daemons[r] })
		switch {
		case i >= 0:
			roles = append(roles, allRoles[i])
		case name == "server":
			roles = append(roles, doctor.Meta, doctor.Chunk)
		case name != "":
			return nil, cli.Usagef("--role %s: must be meta, chunk, node or gateway", text)
		}
	}
	if slices.Contains(o.devices, "") {
		return nil, cli.Usagef("--device needs a directory")
	} else if len(o.devices) > 0 {
		roles = append(roles, doctor.Chunk)
	}
	return roles, nil
}

// services returns what to check, in the order of allRoles, and findings about daemons that
// cannot be checked. A running daemon is checked with the flags that it was started with.
func (a *app) services(cmd *cobra.Command, m doctor.Machine, o options) (list []doctor.Service, notes []doctor.Finding, err error) {
	roles, err := o.named()
	if err != nil {
		return nil, nil, err
	}
	running, notes := a.running(cmd, m, roles, o)
	if len(roles) == 0 {
		roles = detectRoles(cmd, m, running)
	}
	for _, role := range allRoles {
		if !slices.Contains(roles, role) {
			continue
		}
		of := running[role]
		if len(of) == 0 {
			of = []doctor.Service{describe(role, settings{serveFlags(cmd.Root(), role)}, "")}
		}
		if role == doctor.Chunk && len(o.devices) > 0 {
			dirs := absolute("", o.devices)
			i := slices.IndexFunc(of, func(s doctor.Service) bool { return slices.Contains(s.Dirs, dirs[0]) })
			of = of[max(i, 0):][:1]
			of[0].Dirs = dirs
		}
		if role == doctor.Chunk && len(of[0].Dirs) == 0 {
			notes = append(notes, doctor.Finding{Check: "file-system", Status: doctor.Unchecked, Message: "no device is configured", Remedy: "name the directories with --device"})
		}
		list = append(list, of...)
	}
	return list, notes, nil
}

// detectRoles prefers the roles of running daemons to configured roles, because the packaged configuration
// has both servers on every machine.
func detectRoles(cmd *cobra.Command, m doctor.Machine, running map[doctor.Role][]doctor.Service) []doctor.Role {
	roles := slices.DeleteFunc(slices.Clone(allRoles), func(r doctor.Role) bool {
		return len(running[r]) == 0 && !m.Enabled(r) && (r != doctor.Node || len(m.GPUs()) == 0)
	})
	if len(roles) > 0 {
		return roles
	}
	for _, r := range []doctor.Role{doctor.Meta, doctor.Chunk} {
		if len(settings{serveFlags(cmd.Root(), r)}.values(dirFlags[r]...)) > 0 {
			roles = append(roles, r)
		}
	}
	return append(roles, doctor.Node)
}

// running returns the daemons on this machine that read the same configuration as this command.
// It ignores daemons that belong to a cell other than the chosen one, or whose role is not among the named
// roles.
func (a *app) running(cmd *cobra.Command, m doctor.Machine, named []doctor.Role, o options) (byRole map[doctor.Role][]doctor.Service, notes []doctor.Finding) {
	byRole = map[doctor.Role][]doctor.Service{}
	skipped := map[string][]string{} // by remedy
	for _, p := range m.Processes() {
		daemon, rest, err := a.Program.Tree().Find(p.Args)
		i := slices.IndexFunc(allRoles, func(r doctor.Role) bool { return daemon.CommandPath() == "strake "+daemons[r]+" serve" })
		if err != nil || i < 0 || len(named) > 0 && !slices.Contains(named, allRoles[i]) {
			continue
		}
		role, remedy := allRoles[i], ""
		unparsed := daemon.ParseFlags(rest)
		switch {
		case p.Contained:
			remedy = "run strake doctor inside its container"
		case unparsed != nil:
			remedy = "run strake doctor with its binary, whose flags differ"
		case a.otherCell(a.cellOf(cmd, daemon, role, p), o):
			continue
		case !sameConfig(cmd, daemon, p):
			remedy = "run strake doctor with the same --config as that daemon"
		default:
			s := describe(role, settings{daemon.Flags(), serveFlags(cmd.Root(), role)}, p.Dir)
			s.PID = p.PID
			byRole[role] = append(byRole[role], s)
			continue
		}
		skipped[remedy] = append(skipped[remedy], fmt.Sprintf("%s (pid %d)", daemon.CommandPath(), p.PID))
	}
	for _, remedy := range slices.Sorted(maps.Keys(skipped)) {
		message := skipped[remedy][0]
		if more := len(skipped[remedy]) - 1; more > 0 {
			message += fmt.Sprintf(" and %d more", more)
		}
		notes = append(notes, doctor.Finding{Check: "config", Status: doctor.Unchecked, Message: message, Remedy: remedy})
	}
	return byRole, notes
}

// serveFlags returns a daemon's flags, which hold the configuration's values once that is loaded.
func serveFlags(root *cobra.Command, role doctor.Role) *pflag.FlagSet {
	return cli.Child(cli.Child(root, daemons[role]), "serve").Flags()
}

// settings are flag sets in order of precedence. The last one also supplies the defaults.
type settings []*pflag.FlagSet

// values returns the non-empty values of the named flags.
func (s settings) values(names ...string) (list []string) {
	for _, name := range names {
		for i, set := range s {
			f := set.Lookup(name)
			if f == nil || !f.Changed && i < len(s)-1 {
				continue
			}
			if many, ok := f.Value.(pflag.SliceValue); ok {
				list = append(list, many.GetSlice()...)
			} else if text := f.Value.String(); text != "" {
				list = append(list, text)
			}
			break
		}
	}
	return list
}

func (s settings) value(name string) string { return strings.Join(s.values(name), ",") }

// describe builds a doctor.Service from a daemon's settings. Relative paths are resolved against dir.
func describe(role doctor.Role, s settings, dir string) doctor.Service {
	out := doctor.Service{Role: role, Dirs: absolute(dir, s.values(dirFlags[role]...)), Metrics: s.value("metrics"),
		Engine: s.value("io-engine"), Insecure: s.value(network.InsecureFlag) == "true"}
	switch role {
	case doctor.Meta:
		out.Listen = s.values("listen")
	case doctor.Chunk:
		out.Listen = []string{s.value("listen"), cmp.Or(s.value("control"), defaultControl(s.value("listen")))}
	case doctor.Node:
		out.Socket = cmp.Or(append(absolute(dir, s.values("socket")), os.Getenv("STRAKE_AGENT"), agentclient.NodeSocket)...)
	}
	return out
}

// defaultControl returns the control address that goes with a data address, if it is fixed.
func defaultControl(data string) string {
	host, text, _ := net.SplitHostPort(data)
	if port, _ := strconv.Atoi(text); port > 0 {
		return net.JoinHostPort(host, strconv.Itoa(port+controlOffset))
	}
	return ""
}

// absolute resolves paths against dir, or against the working directory if that is empty.
func absolute(dir string, paths []string) (list []string) {
	for _, path := range paths {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		if full, err := filepath.Abs(path); err == nil {
			path = full
		}
		list = append(list, path)
	}
	return list
}
