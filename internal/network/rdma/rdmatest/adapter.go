package rdmatest

import (
	"fmt"
	"net"
	"net/netip"
	"testing/fstest"

	"golang.org/x/sys/unix"

	"strake/internal/network/rdma"
	"strake/internal/network/rdma/verbs"
)

// Device is the name of every adapter.
const Device = "test0"

const (
	portDir    = "sys/class/infiniband/" + Device + "/ports/1/"
	fullMember = 0x8000
)

// Adapter describes the only adapter of a machine. The zero value is one for RoCE.
type Adapter struct {
	// PKeys is the table of partition keys. An adapter that has one is on InfiniBand.
	PKeys []uint16
	// InterfacePKey is the partition of the IP-over-InfiniBand interface that has all of the machine's addresses.
	// With 0 there is no such interface.
	InterfacePKey uint16
	// NeedsGRH makes it a virtual function that neither sends nor receives without a global route header.
	NeedsGRH bool
	// VendorDriver gives it a kernel driver with ABI version 8, which libibverbs does not accept.
	VendorDriver bool
	// NoDeviceFile leaves it out of /dev/infiniband, as in a container.
	NoDeviceFile bool
}

func (a Adapter) infiniBand() bool { return len(a.PKeys) > 0 }

// Adapters returns the adapters of a new machine with RoCE. A host must name the Device, because its
// address is on loopback.
func (f *Fabric) Adapters() *rdma.Adapters { return f.Machine(Adapter{}) }

// Machine returns the adapters of a new machine. Their Root is an fstest.MapFS.
func (f *Fabric) Machine(a Adapter) *rdma.Adapters {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machines++
	lid := f.machines
	gid := netip.MustParseAddr("::ffff:127.0.0.1")
	if a.infiniBand() {
		gid = netip.MustParseAddr(fmt.Sprintf("fe80::%x", lid))
	}
	ipoib := func(netip.Addr) net.Interface {
		if a.InterfacePKey == 0 {
			return net.Interface{}
		}
		return net.Interface{Name: "ib0", HardwareAddr: append(make([]byte, 4), gid.AsSlice()...)}
	}
	open := func(port verbs.Port) (verbs.Queue, error) {
		if a.VendorDriver || a.NoDeviceFile {
			return nil, unix.ENODEV // libibverbs leaves such a device out of its list
		}
		return f.open(a, lid, port), nil
	}
	return &rdma.Adapters{Root: a.files(gid), IPoIB: ipoib, Open: open}
}

// files returns what the kernel shows of the adapter.
func (a Adapter) files(gid netip.Addr) fstest.MapFS {
	root := fstest.MapFS{}
	put := func(name, text string) { root[name] = &fstest.MapFile{Data: []byte(text + "\n")} }
	put(portDir+"state", "4: ACTIVE")
	put(portDir+"gids/0", gid.StringExpanded())
	if a.infiniBand() {
		put(portDir+"link_layer", "InfiniBand")
	} else {
		put(portDir+"link_layer", "Ethernet")
		put(portDir+"gid_attrs/types/0", "RoCE v2")
	}
	for i, key := range a.PKeys {
		put(fmt.Sprint(portDir, "pkeys/", i), fmt.Sprintf("0x%04x", key))
	}
	if a.InterfacePKey != 0 {
		key := a.InterfacePKey | fullMember // whatever the port's membership is
		put("sys/class/net/ib0/broadcast", fmt.Sprintf("00:ff:ff:ff:ff:12:40:1b:%02x:%02x:00:00:00:00:00:00:ff:ff:ff:ff", key>>8, key&0xff))
	}
	abi := "1"
	if a.VendorDriver {
		abi = "8"
	}
	put("sys/class/infiniband_verbs/uverbs0/ibdev", Device)
	put("sys/class/infiniband_verbs/uverbs0/abi_version", abi)
	if !a.NoDeviceFile {
		put("dev/infiniband/uverbs0", "")
	}
	return root
}

// accepts reports whether the kernel would connect a queue pair with a path.
func (a Adapter) accepts(path verbs.Path) bool {
	if !path.Global && (a.NeedsGRH || !a.infiniBand()) {
		return false
	}
	return path.PKeyIndex < max(1, len(a.PKeys))
}

// reaches reports whether q's packets arrive at another queue pair. The fabric drops the rest silently.
func (q *queue) reaches(to *queue) bool {
	if q.adapter.infiniBand() != to.adapter.infiniBand() || to.adapter.NeedsGRH && !q.path.Global {
		return false
	}
	if !q.adapter.infiniBand() {
		return true
	}
	sent, expected := q.adapter.PKeys[q.path.PKeyIndex], to.adapter.PKeys[to.path.PKeyIndex]
	return sent|fullMember == expected|fullMember && (sent|expected)&fullMember != 0
}
