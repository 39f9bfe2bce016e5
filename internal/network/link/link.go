// Package link finds the network link that carries a server's data, its speed and its traffic.
package link

import (
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path"
	"strconv"
	"strings"
)

const (
	interfaces = "sys/class/net"
	adapters   = "sys/class/infiniband"
	// ipOverInfiniBand is the type of an IP-over-InfiniBand interface, ARPHRD_INFINIBAND.
	ipOverInfiniBand = "32"
	// megabit is the kernel's unit of speed, in bytes a second.
	megabit = 1_000_000 / 8
)

// Link is a network port, or a bond of ports. The zero value is an unknown link.
type Link struct {
	ID    string // unique among machines; empty if unknown
	Speed int64  // in bytes per second, in each direction; 0 if unknown
}

// Find returns the link below a network interface. root is the machine's root directory.
func Find(root fs.FS, name string) Link {
	name, physical := portOf(root, name)
	if !physical { // A virtual interface, such as a pod's, reports a speed that means nothing.
		return Link{}
	}
	l := Link{ID: idOf(root, name)}
	speed, _ := strconv.ParseInt(readText(root, path.Join(interfaces, name, "speed")), 10, 32)
	l.Speed = max(0, speed) * megabit // The driver reports -1 if the speed is unknown.
	return l
}

// FindRDMA returns the link of an RDMA device's port. If the port has a network interface, the link has the
// same ID as the interface's link.
func FindRDMA(root fs.FS, device string, port, gidIndex int) Link {
	dir := path.Join(adapters, device, "ports", strconv.Itoa(port))
	if readText(root, dir+"/link_layer") == "Ethernet" { // The interface may be a bond, or that of a software device.
		name := readText(root, fmt.Sprintf("%s/gid_attrs/ndevs/%d", dir, gidIndex))
		if l := Find(root, name); l.Speed > 0 || !exists(root, path.Join(adapters, device, "device")) {
			return l
		}
	}
	l := Link{ID: idOf(root, fmt.Sprintf("%s:%d", device, port))}
	siblings, _ := fs.ReadDir(root, path.Join(adapters, device, "device/net")) // none without IP over InfiniBand
	for _, s := range siblings {
		if readText(root, path.Join(interfaces, s.Name(), "dev_port")) == strconv.Itoa(port-1) {
			l.ID = Find(root, s.Name()).ID
		}
	}
	rate, _, _ := strings.Cut(readText(root, dir+"/rate"), " Gb/sec") // such as "400 Gb/sec (4X NDR)"
	gigabits, _ := strconv.ParseFloat(rate, 64)
	l.Speed = int64(gigabits * 1000 * megabit)
	return l
}

// idOf returns the ID of a port of this machine, or "".
func idOf(root fs.FS, port string) string {
	boot := readText(root, "proc/sys/kernel/random/boot_id")
	if boot == "" {
		return ""
	}
	return boot + "/" + port
}

// parentOf returns the parent interface if name is an InfiniBand partition, such as ib0.8001. Otherwise it
// returns name. It follows iflink only between two InfiniBand interfaces, because the iflink of a pod's
// interface is an index in another network namespace.
func parentOf(root fs.FS, name string) string {
	attribute := func(of, file string) string { return readText(root, path.Join(interfaces, of, file)) }
	if attribute(name, "type") != ipOverInfiniBand {
		return name
	}
	all, _ := fs.ReadDir(root, interfaces) // The directory was readable a moment ago.
	for _, other := range all {
		if attribute(other.Name(), "type") == ipOverInfiniBand && attribute(other.Name(), "ifindex") == attribute(name, "iflink") {
			return other.Name()
		}
	}
	return name
}

// portOf returns the port or bond that carries an interface's packets, such as those of a VLAN.
func portOf(root fs.FS, name string) (port string, found bool) {
	name = parentOf(root, name)
	dir := path.Join(interfaces, name)
	if exists(root, dir+"/device") || exists(root, dir+"/bonding") {
		return name, true
	}
	entries, _ := fs.ReadDir(root, dir) // none if there is no such interface
	var ports []string
	for _, e := range entries {
		lower, isLower := strings.CutPrefix(e.Name(), "lower_")
		if !isLower {
			continue
		}
		if port, found := portOf(root, lower); found {
			ports = append(ports, port)
		}
	}
	if len(ports) != 1 { // A bridge of several ports may use any of them.
		return "", false
	}
	return ports[0], true
}

// InterfaceOf returns the name of the local interface that has an address, if there is one.
func InterfaceOf(address netip.Addr) (name string, found bool) {
	list, _ := net.Interfaces()
	for _, i := range list {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			prefix, err := netip.ParsePrefix(a.String())
			if err == nil && prefix.Addr() == address.Unmap().WithZone("") {
				return i.Name, true
			}
		}
	}
	return "", false
}

// Counters are the bytes that an interface has moved.
type Counters struct{ Received, Sent uint64 }

// CountersOf returns the counters of an interface in the process's network namespace, or zeros.
func CountersOf(root fs.FS, name string) (c Counters) {
	const receivedColumn, sentColumn = 0, 8
	for line := range strings.Lines(readText(root, "proc/net/dev")) {
		rest, found := strings.CutPrefix(strings.TrimSpace(line), name+":")
		if columns := strings.Fields(rest); found && len(columns) > sentColumn {
			c.Received, _ = strconv.ParseUint(columns[receivedColumn], 10, 64)
			c.Sent, _ = strconv.ParseUint(columns[sentColumn], 10, 64)
		}
	}
	return c
}

// Since returns the bytes moved in the busier direction since an earlier reading. A counter that was reset counts as 0.
func (c Counters) Since(earlier Counters) uint64 {
	return max(c.Received-min(c.Received, earlier.Received), c.Sent-min(c.Sent, earlier.Sent))
}

func exists(root fs.FS, name string) bool {
	_, err := fs.Stat(root, name)
	return err == nil
}

func readText(root fs.FS, name string) string {
	text, _ := fs.ReadFile(root, name) // empty if the file is missing
	return strings.TrimSpace(string(text))
}
