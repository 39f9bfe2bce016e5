// Package link finds the network link that carries a server's data, its speed and its traffic.
package link

import (
	"io/fs"
	"net"
	"net/netip"
	"path"
	"strconv"
	"strings"
)

const (
	interfaces = "sys/class/net"
	// megabit is the kernel's unit of speed, in bytes a second.
	megabit = 1_000_000 / 8
)

// Link is a network port, or a bond of ports. The zero value is an unknown link.
type Link struct {
	ID    string // unique among machines; empty if unknown
	Speed int64  // in bytes a second and direction; 0 if unknown
}

// Find returns the link below a network interface. root is the machine's root directory.
func Find(root fs.FS, name string) Link {
	name, physical := portOf(root, name)
	if !physical { // A virtual interface, such as a pod's, reports a speed that means nothing.
		return Link{}
	}
	var l Link
	if boot := readText(root, "proc/sys/kernel/random/boot_id"); boot != "" {
		l.ID = boot + "/" + name
	}
	speed, _ := strconv.ParseInt(readText(root, path.Join(interfaces, name, "speed")), 10, 32)
	l.Speed = max(0, speed) * megabit // A driver that does not know says -1.
	return l
}

// portOf returns the port or bond that carries an interface's packets, such as those of a VLAN.
func portOf(root fs.FS, name string) (port string, found bool) {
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
	text, _ := fs.ReadFile(root, name) // empty if there is none
	return strings.TrimSpace(string(text))
}
