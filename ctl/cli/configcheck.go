package cli

import (
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/internal/discovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/rpc"
)

// addressFlags are the daemons' flags that take HOST:PORT.
var addressFlags = []string{"listen", "control", "advertise", "advertise-control", "metrics", "pprof"}

// DeferConfigError lets a command run with a configuration that does not load. The returned
// function then reports why.
func (a *App) DeferConfigError(c *cobra.Command) func() error {
	var err error
	c.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		err = a.prepare(cmd)
		if _, wrongUsage := err.(usageError); wrongUsage {
			return err
		}
		return nil
	}
	return func() error { return err }
}

// OnConfigCheck tells `config check` how to check a daemon's flags. check must refuse the values
// that the daemon refuses, and must not open a directory, a port or credentials.
func (a *App) OnConfigCheck(daemon *cobra.Command, check func(warnings *slog.Logger) error) {
	if a.checks == nil {
		a.checks = map[*cobra.Command]func(*slog.Logger) error{}
	}
	a.checks[daemon] = check
}

// checkConfig checks the global settings, and those of each daemon that has any.
func (a *App) checkConfig(root *cobra.Command) error {
	if err := a.checkGlobals(); err != nil {
		return err
	}
	for _, section := range daemonSections {
		daemon, sources := daemonOf(root, section), a.Config.sourcesOf(section)
		if daemon == nil || len(sources) == 0 {
			continue
		}
		if err := a.checkDaemon(daemon, section); err != nil {
			// err is not wrapped, because it may be a usage error. A bad value in a file is an ordinary
			// failure.
			return errs.New(errs.InvalidArgument, "["+section+"] in "+strings.Join(sources, ", "), "%v", err).WithHint("%s", errs.HintOf(err))
		}
	}
	return nil
}

func (a *App) checkGlobals() (err error) {
	key := "cell"
	if discovery.IsURL(a.Config.Cell) {
		_, err = discovery.Parse(a.Config.Cell)
	} else if meta, failed := rpc.NewMeta(a.Config.Cell, network.Policy{}); failed != nil { // connects only when it is called
		err = failed
	} else {
		meta.Close()
	}
	if err == nil && a.Config.Tenant != "" {
		key, err = "tenant", layout.CheckName("tenant", a.Config.Tenant)
	}
	return errs.As(err, errs.InvalidArgument, "%s in %s", key, a.Config.from[key])
}

func (a *App) checkDaemon(daemon *cobra.Command, section string) (err error) {
	log := a.Logger().With("section", section)
	daemon.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if len(f.Annotations[cobra.BashCompOneRequiredFlag]) > 0 && !f.Changed {
			log.Warn("a required setting is missing, so the command line must give it", "setting", f.Name)
		}
		if err == nil && slices.Contains(addressFlags, f.Name) && f.Value.String() != "" {
			err = CheckAddress(f.Name, f.Value.String(), f.Name == "pprof")
		}
	})
	if check := a.checks[daemon]; err == nil && check != nil {
		return check(log)
	}
	return err
}

// CheckAddress checks the value of a setting that takes HOST:PORT. It does not resolve names.
func CheckAddress(setting, address string, loopbackOnly bool) error {
	host, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil {
		return errs.As(err, errs.InvalidArgument, "%s", setting).(*errs.Error).WithHint("use HOST:PORT")
	}
	if ip := net.ParseIP(host); loopbackOnly && (host == "" || ip != nil && !ip.IsLoopback()) {
		return errs.New(errs.InvalidArgument, setting, "%s is not on loopback", address).WithHint("use 127.0.0.1:%s", port)
	}
	return nil
}

// sourcesOf returns the file and the variables that give a daemon its settings.
func (c config) sourcesOf(section string) (sources []string) {
	for _, key := range c.keys() {
		if from := c.from[key]; strings.HasPrefix(key, section+".") && from != "default" && !slices.Contains(sources, from) {
			sources = append(sources, from)
		}
	}
	return sources
}
