package link

import (
	"net"
	"net/netip"
	"testing"
	"testing/fstest"
)

func TestOnlyTheSpeedOfAPortOrABondCounts(t *testing.T) {
	root := fstest.MapFS{"proc/sys/kernel/random/boot_id": {Data: []byte("boot\n")}}
	for name, text := range map[string]string{
		"eth0/device": "", "eth0/speed": "25000\n",
		"eth1/device": "", "eth1/speed": "25000\n",
		"virtio/device": "", "virtio/speed": "-1\n",
		"bond0/bonding": "", "bond0/speed": "50000\n", "bond0/lower_eth0": "", "bond0/lower_eth1": "",
		"bond0.7/lower_bond0": "", "bond0.7/speed": "50000\n",
		"veth/speed": "10000\n",
		"br0/speed":  "10000\n", "br0/lower_veth": "", "br0/lower_eth0": "",
		"br1/speed": "25000\n", "br1/lower_eth0": "", "br1/lower_eth1": "",
	} {
		root["sys/class/net/"+name] = &fstest.MapFile{Data: []byte(text)}
	}
	for name, want := range map[string]Link{
		"eth0":    {"boot/eth0", 3_125_000_000},
		"virtio":  {"boot/virtio", 0},
		"bond0.7": {"boot/bond0", 6_250_000_000},
		"br0":     {"boot/eth0", 3_125_000_000},
		"br1":     {},
		"veth":    {},
		"missing": {},
	} {
		if got := Find(root, name); got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}

func TestAnAddressLeadsToItsInterface(t *testing.T) {
	name, _ := InterfaceOf(netip.MustParseAddr("::ffff:127.0.0.1"))
	if i, err := net.InterfaceByName(name); err != nil || i.Flags&net.FlagLoopback == 0 {
		t.Errorf("the loopback address is on %q: %v", name, err)
	}
	if name, found := InterfaceOf(netip.Addr{}); found {
		t.Errorf("no address is on %q", name)
	}
}

func TestTrafficIsThatOfTheBusierDirection(t *testing.T) {
	root := fstest.MapFS{"proc/net/dev": {Data: []byte("Inter-| Receive\n  eth0:700 1 0 0 0 0 0 0 500 1 0 0 0 0 0 0\n veth0: 9 1 0 0 0 0 0 0 9 1 0 0 0 0 0 0\n")}}
	now := CountersOf(root, "eth0")
	for earlier, want := range map[Counters]uint64{{}: 700, {600, 100}: 400, {900, 900}: 0} {
		if got := now.Since(earlier); got != want {
			t.Errorf("from %v to %v: %d bytes, want %d", earlier, now, got, want)
		}
	}
}

func TestRDMAPortsAndPartitionsCountAsTheirLink(t *testing.T) {
	root := fstest.MapFS{"proc/sys/kernel/random/boot_id": {Data: []byte("boot\n")}}
	for dir, files := range map[string]map[string]string{
		"net/ib0":           {"device": "", "type": "32", "ifindex": "4", "iflink": "4", "dev_port": "0", "speed": "400000"},
		"net/ib0.8001":      {"type": "32", "ifindex": "5", "iflink": "4"},
		"net/veth":          {"type": "1", "ifindex": "6", "iflink": "4", "speed": "10000"},
		"net/bond0":         {"bonding": "", "speed": "200000"},
		"infiniband/mlx5_0": {"device/net/ib0": "", "ports/1/rate": "400 Gb/sec (4X NDR)\n", "ports/2/rate": "2.5 Gb/sec (1X SDR)\n"},
		"infiniband/roce":   {"device": "", "ports/1/link_layer": "Ethernet", "ports/1/rate": "100 Gb/sec (4X EDR)", "ports/1/gid_attrs/ndevs/3": "bond0"},
		"infiniband/rxe0":   {"ports/1/link_layer": "Ethernet", "ports/1/rate": "10 Gb/sec (1X QDR)", "ports/1/gid_attrs/ndevs/1": "veth"},
	} {
		for name, text := range files {
			root["sys/class/"+dir+"/"+name] = &fstest.MapFile{Data: []byte(text)}
		}
	}
	for name, test := range map[string]struct{ got, want Link }{
		"a partition":              {Find(root, "ib0.8001"), Link{"boot/ib0", 50e9}},
		"a pod's interface":        {Find(root, "veth"), Link{}},
		"a port with an interface": {FindRDMA(root, "mlx5_0", 1, 0), Link{"boot/ib0", 50e9}},
		"a port without one":       {FindRDMA(root, "mlx5_0", 2, 0), Link{"boot/mlx5_0:2", 312.5e6}},
		"RoCE on a bond":           {FindRDMA(root, "roce", 1, 3), Link{"boot/bond0", 25e9}},
		"a software device":        {FindRDMA(root, "rxe0", 1, 1), Link{}},
	} {
		if test.got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, test.got, test.want)
		}
	}
}
