package doctorcmd

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"strake/ctl/doctor"
)

// sameConfig reports whether a daemon reads the same configuration file as this command.
func sameConfig(cmd, daemon *cobra.Command, p doctor.Process) bool {
	ours, theirs := settings{cmd.Flags()}.value("config"), settings{daemon.Flags()}.value("config")
	if p.Variables != nil {
		ours, theirs = cmp.Or(ours, strings.TrimSpace(os.Getenv("STRAKE_CONFIG"))), cmp.Or(theirs, p.Variables["STRAKE_CONFIG"])
	}
	if ours == "" || theirs == "" {
		return ours == theirs
	}
	return slices.Equal(absolute("", []string{ours}), absolute(p.Dir, []string{theirs}))
}

// cellOf returns the metadata addresses of a daemon's cell, separated by commas, or "" if they
// are unknown.
func (a *app) cellOf(cmd, daemon *cobra.Command, role doctor.Role, p doctor.Process) string {
	given := func(flag, variable string) string {
		if f := daemon.Flags().Lookup(flag); f != nil && f.Changed {
			return f.Value.String()
		}
		return p.Variables[variable]
	}
	cell, configured := given("cell", "STRAKE_CELL"), a.Config.FileCell
	var others []string
	if role == doctor.Meta {
		s := settings{daemon.Flags(), serveFlags(cmd.Root(), role)}
		cell, configured, others = given("listen", "STRAKE_META_LISTEN"), s.value("listen"), s.values("advertise", "peers")
	}
	if cell == "" && (p.Variables == nil || !sameConfig(cmd, daemon, p)) {
		return ""
	}
	return strings.Join(append(others, cmp.Or(cell, configured)), ",")
}

// otherCell reports whether a cell was chosen, and addresses certainly belong to a different cell.
func (a *app) otherCell(addresses string, o options) bool {
	if o.badConfig != nil || !a.CellChosen() {
		return false
	}
	var ours []string
	for _, m := range o.members {
		ours = append(ours, m.Address)
	}
	if len(ours) == 0 {
		ours = strings.Split(a.Config.Cell, ",")
	}
	for theirs := range strings.SplitSeq(addresses, ",") {
		if slices.ContainsFunc(ours, func(address string) bool { return maybeSameServer(address, theirs) }) {
			return false
		}
	}
	return true
}

// maybeSameServer compares two addresses without asking DNS or etcd.
func maybeSameServer(a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(strings.TrimSpace(a))
	hostB, portB, errB := net.SplitHostPort(strings.TrimSpace(b))
	if errA != nil || errB != nil || strings.Contains(a+b, "/") || portA == "0" || portB == "0" {
		return true
	}
	ipA, _ := netip.ParseAddr(hostA) // a name may stand for any address
	ipB, _ := netip.ParseAddr(hostB)
	alike := ipA.IsGlobalUnicast() && ipB.IsGlobalUnicast() || ipA.IsLoopback() && ipB.IsLoopback()
	return portA == portB && (!alike || ipA.Is4() != ipB.Is4() || ipA == ipB)
}
