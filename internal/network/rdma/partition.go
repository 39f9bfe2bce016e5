package rdma

import (
	"encoding/binary"
	"net"
	"net/netip"
	"path"
	"strconv"
	"strings"

	"strake/internal/network/rdma/verbs"
)

const (
	// fullMember is the top bit of an InfiniBand partition key (P_Key), whose other bits name the partition.
	// Two limited members cannot reach each other.
	fullMember = 0x8000

	// ipoibAddressBytes is the length of an IP-over-InfiniBand hardware address, which ends with a GID.
	ipoibAddressBytes = 20
	gidBytes          = 16
	// broadcastPKeyOffset is the offset of the partition key in an IP-over-InfiniBand broadcast address.
	broadcastPKeyOffset = 8
)

// samePartition ignores the kind of membership. Partition 0 marks an unused entry, and matches nothing.
func samePartition(a, b uint16) bool {
	return a&^fullMember != 0 && a&^fullMember == b&^fullMember
}

// ipoib is an IP-over-InfiniBand interface. The zero value stands for any other kind.
type ipoib struct {
	gid  netip.Addr // of its port
	pkey uint16     // 0 if unknown
}

// ipoibInterface returns this machine's IP-over-InfiniBand interface that has an IP address, or the zero value.
func ipoibInterface(ip netip.Addr) net.Interface {
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if len(i.HardwareAddr) != ipoibAddressBytes {
			continue
		}
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if strings.HasPrefix(a.String(), ip.String()+"/") {
				return i
			}
		}
	}
	return net.Interface{}
}

// ipoib describes an interface. It takes the partition from the broadcast address, as the kernel's
// connection manager does, because a bond of such interfaces has no file named pkey.
func (s sysfs) ipoib(i net.Interface) ipoib {
	if len(i.HardwareAddr) != ipoibAddressBytes {
		return ipoib{}
	}
	found := ipoib{gid: netip.AddrFrom16([gidBytes]byte(i.HardwareAddr[ipoibAddressBytes-gidBytes:]))}
	broadcast, _ := net.ParseMAC(s.text(netDir, i.Name, "broadcast"))
	if len(broadcast) == ipoibAddressBytes {
		found.pkey = binary.BigEndian.Uint16(broadcast[broadcastPKeyOffset:])
	}
	return found
}

// pkey returns the entry at p.PKeyIndex of a port's table, or 0.
func (s sysfs) pkey(p verbs.Port) uint16 {
	key, _ := strconv.ParseUint(s.read(p, "pkeys/"+strconv.Itoa(p.PKeyIndex)), 0, 16)
	return uint16(key)
}

// join returns p with its partition key, and false if p is not a member of the chosen partition.
// If none is chosen, the partition is that of TCP's interface, or else the first in the port's table.
func (s sysfs) join(p verbs.Port, chosen uint16, route ipoib) (verbs.Port, bool) {
	if s.ethernet(p) {
		return p, true
	}
	wanted := chosen
	if wanted == 0 && p.GID == route.gid {
		wanted = route.pkey
	}
	if member, ok := s.member(p, wanted); ok {
		return member, true
	}
	p.PKey = s.pkey(p)
	return p, chosen == 0
}

// member finds a partition in a port's table, whose order differs between ports. It prefers full membership.
func (s sysfs) member(p verbs.Port, wanted uint16) (best verbs.Port, ok bool) {
	for _, p.PKeyIndex = range s.numbers(path.Join(portDir(p), "pkeys")) {
		p.PKey = s.pkey(p)
		if !samePartition(p.PKey, wanted) {
			continue
		}
		if p.PKey&fullMember != 0 {
			return p, true
		}
		best, ok = p, true
	}
	return best, ok
}
