package rdma

import (
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"strake/internal/network/rdma/verbs"
)

const (
	devicesDir = "sys/class/infiniband"
	verbsDir   = "sys/class/infiniband_verbs"
	netDir     = "sys/class/net"
	nodesDir   = "dev/infiniband"
)

// sysfs reads the kernel's information about the adapters. Its FS is the root directory.
type sysfs struct{ fs.FS }

// text returns "" for a file that is missing or unreadable, as those of unused GIDs are.
func (s sysfs) text(names ...string) string {
	text, _ := fs.ReadFile(s, path.Join(names...))
	return strings.TrimSpace(string(text))
}

func portDir(p verbs.Port) string {
	return path.Join(devicesDir, p.Device, "ports", strconv.Itoa(p.Number))
}

// read returns the text of one of a port's files.
func (s sysfs) read(p verbs.Port, file string) string { return s.text(portDir(p), file) }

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

func (s sysfs) ethernet(p verbs.Port) bool { return s.read(p, "link_layer") == "Ethernet" }

// gid returns an entry of a port's table. It is invalid if the entry is unused.
func (s sysfs) gid(p verbs.Port) netip.Addr {
	gid, err := netip.ParseAddr(s.read(p, "gids/"+strconv.Itoa(p.GIDIndex)))
	if err != nil || gid.IsUnspecified() || gid == netip.AddrFrom16([16]byte{0xfe, 0x80}) {
		return netip.Addr{}
	}
	return gid.Unmap()
}

// usable reports whether a port that was found earlier still has its address and its partition key, and is up.
// The subnet manager can rewrite the table of keys at any time.
func (s sysfs) usable(p verbs.Port) bool {
	return s.gid(p) == p.GID && s.active(p) && (s.ethernet(p) || s.pkey(p) == p.PKey)
}

// addresses lists the GIDs that match d. Unless d names one, it omits RoCE v1, which cannot be routed.
func (s sysfs) addresses(d Device) (list []verbs.Port) {
	for _, name := range s.names(devicesDir) {
		for _, number := range s.numbers(path.Join(devicesDir, name, "ports")) {
			if d.Name != "" && d.Name != name || d.Port != 0 && d.Port != number {
				continue
			}
			p := verbs.Port{Device: name, Number: number}
			ethernet := s.ethernet(p)
			for _, p.GIDIndex = range s.numbers(path.Join(portDir(p), "gids")) {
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

// find returns the port for connections whose local TCP address is local. It chooses the port with that
// address, or else the best port of the device that the settings name. If local is invalid, any port will
// do. route is the interface of local.
func (s sysfs) find(settings Settings, local netip.Addr, route ipoib) (verbs.Port, *Fallback) {
	d := settings.Device
	if local.IsLoopback() && d.Name == "" {
		return verbs.Port{}, fallback(Loopback, "the address %s is on loopback", local)
	}
	devices, all := s.names(devicesDir), s.addresses(d)
	switch {
	case len(devices) == 0:
		return verbs.Port{}, fallback(NoDevice, "there is no RDMA device")
	case d.Name != "" && !slices.Contains(devices, d.Name):
		return verbs.Port{}, fallback(NoDevice, "there is no RDMA device %s, only %s", d.Name, strings.Join(devices, ", "))
	case len(all) == 0 && d.Name != "":
		return verbs.Port{}, fallback(NoDevice, "%s has no such port or GID, or its interface has no address", d.Name)
	}
	list := slices.DeleteFunc(slices.Clone(all), func(p verbs.Port) bool { return p.GID != local && p.GID != route.gid })
	if len(list) == 0 && (d.Name != "" || !local.IsValid()) {
		list = all
		slices.SortStableFunc(list, func(a, b verbs.Port) int { return rank(a.GID) - rank(b.GID) })
	}
	active := slices.DeleteFunc(slices.Clone(list), func(p verbs.Port) bool { return !s.active(p) })
	for _, p := range active {
		if member, ok := s.join(p, settings.PKey, route); ok {
			return member, nil
		}
	}
	switch {
	case len(active) > 0:
		return verbs.Port{}, fallback(NoDevice, "port %d of %s is not a member of the partition %#04x, which rdma-pkey names", active[0].Number, active[0].Device, settings.PKey)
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

// kernelABI returns the version of the interface between a device's kernel driver and its driver in libibverbs.
// It returns "" if this process has no device file for it, in which case libibverbs looks for no driver.
func (s sysfs) kernelABI(device string) string {
	for _, node := range s.names(nodesDir) {
		if s.text(verbsDir, node, "ibdev") == device {
			return s.text(verbsDir, node, "abi_version")
		}
	}
	return ""
}
