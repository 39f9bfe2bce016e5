package network

import (
	"net"
	"net/http"
	"strconv"

	"github.com/prometheus/procfs"
)

// LoopbackUser returns the user who owns the socket at the other end of a request's TCP connection. ok is false if
// that socket is not on this machine, or is closed.
func LoopbackUser(r *http.Request) (uid int, ok bool) {
	proc, err := procfs.NewFS("/proc/self") // systemd may hide /proc/net
	if err != nil {
		return 0, false
	}
	//lint:ignore SA1019 netlink is faster, but such requests are rare
	v4, _ := proc.NetTCP()
	//lint:ignore SA1019 as above
	v6, _ := proc.NetTCP6() // missing without IPv6
	address := func(ip net.IP, port uint64) string {
		return net.JoinHostPort(ip.String(), strconv.FormatUint(port, 10))
	}
	own := r.Context().Value(http.LocalAddrContextKey).(net.Addr).String()
	for _, s := range append(v4, v6...) {
		// A closed socket has no inode, and is listed as root's.
		if s.Inode != 0 && address(s.LocalAddr, s.LocalPort) == r.RemoteAddr && address(s.RemAddr, s.RemPort) == own {
			return int(s.UID), true
		}
	}
	return 0, false
}
