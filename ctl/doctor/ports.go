package doctor

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// tcpListen is the state of a listening socket in /proc/net/tcp.
const tcpListen = 10

// addresses returns all addresses that the service listens on.
func (s Service) addresses() []string {
	return slices.DeleteFunc(append(slices.Clone(s.Listen), s.Metrics), func(a string) bool { return a == "" })
}

// checkPorts checks that each daemon listens on its addresses, or could.
func (e *Exam) checkPorts(ctx context.Context, f *findings) {
	taken, err := e.listeners()
	var planned []netip.AddrPort
	for _, s := range e.Services {
		for _, text := range s.addresses() {
			at, bad := resolveAddress(ctx, text)
			overlaps := func(other netip.AddrPort) bool {
				return other.Port() == at.Port() && (other.Addr() == at.Addr() || other.Addr().IsUnspecified() || at.Addr().IsUnspecified())
			}
			switch inUse := slices.ContainsFunc(taken, overlaps); {
			case bad != nil:
				f.add(Problem, "%v cannot listen on %q: %v", s, text, bad).fix("write HOST:PORT, with a name or an address of this machine")
			case at.Port() == 0: // the kernel chooses
			case err != nil:
				f.add(Unchecked, "whether %s is in use: %v", text, err).fix("ss -ltnp")
			case s.PID != 0 && inUse:
				f.add(OK, "%v listens on %s", s, text)
			case s.PID != 0:
				f.add(Warning, "%v runs, but nothing listens on %s", s, text).fix("if it is still starting, its log says what it waits for; if its configuration has changed, restart it")
			case !e.isLocal(at.Addr()):
				f.add(Problem, "%v cannot listen on %s, which is not an address of this machine", s, text).fix("choose one that `ip address` lists")
			case inUse:
				f.add(Problem, "%v needs %s, which is in use", s, text).fix("choose another port, or find its holder: ss -ltnp 'sport = %d'", at.Port())
			case slices.ContainsFunc(planned, overlaps):
				f.add(Problem, "%s is configured twice", text).fix("give each listener a port of its own")
			case e.isEphemeral(int(at.Port())):
				f.add(Warning, "an outgoing connection can take port %d before %v starts", at.Port(), s).
					fix("choose a lower port, or add it to net.ipv4.ip_local_reserved_ports")
			default:
				f.add(OK, "%s is free for %v", text, s)
			}
			planned = append(planned, at)
		}
	}
}

func resolveAddress(ctx context.Context, text string) (netip.AddrPort, error) {
	host, portText, err := net.SplitHostPort(text)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("%q is not a port", portText)
	}
	if host == "" {
		return netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(port)), nil
	}
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.AddrPort{}, err
	}
	// Like net.Listen, prefer IPv4.
	ip := all[max(0, slices.IndexFunc(all, func(a netip.Addr) bool { return a.Unmap().Is4() }))]
	return netip.AddrPortFrom(ip.Unmap().WithZone(""), uint16(port)), nil
}

// listeners returns the TCP addresses that some process listens on.
func (m Machine) listeners() (list []netip.AddrPort, err error) {
	fs, err := procfs.NewFS(m.Root + "/proc")
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 netlink is faster, but this runs once and needs no further dependency
	v4, err := fs.NetTCP()
	//lint:ignore SA1019 as above
	v6, _ := fs.NetTCP6() // IPv6 may be turned off
	for _, socket := range append(v4, v6...) {
		if ip, ok := netip.AddrFromSlice(socket.LocalAddr); ok && socket.St == tcpListen {
			list = append(list, netip.AddrPortFrom(ip.Unmap(), uint16(socket.LocalPort)))
		}
	}
	return list, err
}

// isLocal reports false only for an address that the machine certainly lacks.
func (m Machine) isLocal(ip netip.Addr) bool {
	own, err := m.Addresses()
	return err != nil || ip.IsLoopback() || ip.IsUnspecified() || slices.Contains(own, ip)
}

// isEphemeral reports whether the kernel may give a port to an outgoing connection.
func (m Machine) isEphemeral(port int) bool {
	within := func(text string) bool {
		var first, last int
		n, _ := fmt.Sscan(strings.ReplaceAll(text, "-", " "), &first, &last)
		return n == 1 && port == first || n == 2 && first <= port && port <= last
	}
	return within(m.read("/proc/sys/net/ipv4/ip_local_port_range")) &&
		!slices.ContainsFunc(strings.Split(m.read("/proc/sys/net/ipv4/ip_local_reserved_ports"), ","), within)
}
