package rdma

import (
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"strake/internal/network/rdma/verbs"
)

// sysfs is the directory /sys/class/infiniband.
type sysfs struct{ fs.FS }

// read returns "" for a file that is missing or unreadable, as those of unused GIDs are.
func (s sysfs) read(p verbs.Port, file string) string {
	text, _ := fs.ReadFile(s, path.Join(p.Device, "ports", strconv.Itoa(p.Number), file))
	return strings.TrimSpace(string(text))
}

func (s sysfs) names(dir string) (list []string) {
	entries, _ := fs.ReadDir(s, dir)
	for _, e := range entries {
		list = append(list, e.Name())
	}
	return list
}

func (s sysfs) numbers(dir string) (list []int) {
	for _, name := range s.names(dir) {
		if n, err := strconv.Atoi(name); err == nil {
			list = append(list, n)
		}
	}
	slices.Sort(list)
	return list
}

func (s sysfs) active(p verbs.Port) bool { return strings.HasSuffix(s.read(p, "state"), " ACTIVE") }

// gid returns an entry of a port's table. It is invalid if the entry is unused.
func (s sysfs) gid(p verbs.Port) netip.Addr {
	gid, err := netip.ParseAddr(s.read(p, "gids/"+strconv.Itoa(p.GIDIndex)))
	if err != nil || gid.IsUnspecified() || gid == netip.AddrFrom16([16]byte{0xfe, 0x80}) {
		return netip.Addr{}
	}
	return gid.Unmap()
}

// usable reports whether a port that was found earlier still has its address, and is up.
func (s sysfs) usable(p verbs.Port) bool { return s.gid(p) == p.GID && s.active(p) }

// addresses lists the GIDs that match d. Unless d names one, it omits RoCE v1, which cannot be routed.
func (s sysfs) addresses(d Device) (list []verbs.Port) {
	for _, name := range s.names(".") {
		for _, number := range s.numbers(path.Join(name, "ports")) {
			if d.Name != "" && d.Name != name || d.Port != 0 && d.Port != number {
				continue
			}
			p := verbs.Port{Device: name, Number: number}
			ethernet := s.read(p, "link_layer") == "Ethernet"
			for _, p.GIDIndex = range s.numbers(path.Join(name, "ports", strconv.Itoa(number), "gids")) {
				p.GID = s.gid(p)
				if !p.GID.IsValid() || d.HasGID && d.GID != p.GIDIndex {
					continue
				}
				if d.HasGID || !ethernet || s.read(p, "gid_attrs/types/"+strconv.Itoa(p.GIDIndex)) == "RoCE v2" {
					list = append(list, p)
				}
			}
		}
	}
	return list
}

// find returns the port for connections whose TCP leaves from local: the one with that address, or else
// the best of a device that d names. If local is invalid, any port will do.
func (s sysfs) find(d Device, local netip.Addr) (verbs.Port, *Fallback) {
	if local.IsLoopback() && d.Name == "" {
		return verbs.Port{}, fallback(Loopback, "the address %s is on loopback", local)
	}
	devices, all := s.names("."), s.addresses(d)
	switch {
	case len(devices) == 0:
		return verbs.Port{}, fallback(NoDevice, "there is no RDMA device")
	case d.Name != "" && !slices.Contains(devices, d.Name):
		return verbs.Port{}, fallback(NoDevice, "there is no RDMA device %s, only %s", d.Name, strings.Join(devices, ", "))
	case len(all) == 0 && d.Name != "":
		return verbs.Port{}, fallback(NoDevice, "%s has no such port or GID, or its interface has no address", d.Name)
	}
	onRoute := ipoibGID(local)
	list := slices.DeleteFunc(slices.Clone(all), func(p verbs.Port) bool { return p.GID != local && p.GID != onRoute })
	if len(list) == 0 && (d.Name != "" || !local.IsValid()) {
		list = all
		slices.SortStableFunc(list, func(a, b verbs.Port) int { return rank(a.GID) - rank(b.GID) })
	}
	if i := slices.IndexFunc(list, s.active); i >= 0 {
		return list[i], nil
	}
	switch {
	case len(list) > 0:
		return verbs.Port{}, fallback(NoDevice, "port %d of %s is not active", list[0].Number, list[0].Device)
	case !local.IsValid():
		return verbs.Port{}, fallback(NoDevice, "no port of %s has an address for RoCE v2 or InfiniBand", strings.Join(devices, ", "))
	}
	return verbs.Port{}, fallback(NoDevice, "no port of %s has the address %s, which TCP uses", strings.Join(devices, ", "), local)
}

// rank orders the addresses of a device in a way that both ends are likely to agree on.
func rank(gid netip.Addr) int {
	switch {
	case gid.Is4():
		return 0
	case !gid.IsLinkLocalUnicast():
		return 1
	}
	return 2
}

// ipoibGID returns the port's GID if ip belongs to an IP-over-InfiniBand interface. Its hardware address ends with that.
func ipoibGID(ip netip.Addr) netip.Addr {
	const length = 20
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if len(i.HardwareAddr) != length {
			continue
		}
		own, _ := i.Addrs()
		if slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), fmt.Sprint(ip, "/")) }) {
			return netip.AddrFrom16([16]byte(i.HardwareAddr[length-16:]))
		}
	}
	return netip.Addr{}
}
