package rdma

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"strake/internal/errs"
)

func TestSettingsAsPeopleTypeThem(t *testing.T) {
	for in, want := range map[[4]string]Settings{
		{"", "", ""}: {Auto, Device{}, DefaultMemory, 0},
		{" Require\r", "mlx5_0 ", "1 GiB", " 0X800a"}: {Require, Device{Name: "mlx5_0"}, 1 << 30, 0x800a},
		{"false", "mlx5_0/2", "", "32769"}:            {Off, Device{Name: "mlx5_0", Port: 2}, DefaultMemory, 0x8001},
		{"AUTO", "mlx5_0:1:0", "64M", "auto"}:         {Auto, Device{"mlx5_0", 1, 0, true}, 64 << 20, 0},
	} {
		if got, err := Parse(in[0], in[1], in[2], in[3]); got != want || err != nil {
			t.Errorf("%q: %+v, %v", in, got, err)
		}
	}
	for _, in := range [][4]string{{3: "0"}, {3: "0x8000"}, {3: "0x18001"}, {3: "ffff"}, {3: "-1"}, {"on"}, {"", "a,b"}, {"", ":1"}, {"", "a:0"}, {"", "a:1:x"}, {"", "a:1:256"}, {"", "a:1:2:3"}, {"", "", "1MiB"}, {"", "", "much"}} {
		if _, err := Parse(in[0], in[1], in[2], in[3]); !errors.Is(err, errs.InvalidArgument) {
			t.Errorf("%q: %v", in, err)
		}
	}
}

// gpuNode has two RoCE adapters, of which one is down, and one for InfiniBand.
func gpuNode() sysfs {
	files := fstest.MapFS{}
	port := func(device, state, link string, gids ...string) {
		put := func(name, text string) {
			files[devicesDir+"/"+device+"/ports/1/"+name] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		put("state", state)
		put("link_layer", link)
		for i, gid := range append(gids, "::", "fe80::") {
			put(fmt.Sprint("gids/", i), netip.MustParseAddr(gid).StringExpanded())
			put(fmt.Sprint("gid_attrs/types/", i), []string{"IB/RoCE v1", "RoCE v2"}[i%2])
		}
	}
	port("mlx5_0", "4: ACTIVE", "Ethernet", "fe80::1", "fe80::1", "::ffff:10.0.0.1", "::ffff:10.0.0.1", "2001:db8::1", "2001:db8::1")
	port("mlx5_1", "1: DOWN", "Ethernet", "::ffff:10.1.0.1", "::ffff:10.1.0.1")
	port("mlx5_2", "4: ACTIVE", "InfiniBand", "fe80::2")
	return sysfs{files}
}

func TestThePortComesFromTheRouteOrTheSetting(t *testing.T) {
	for _, c := range []struct{ device, local, want string }{
		{"", "10.0.0.1", "mlx5_0:1:3"},
		{"", "2001:db8::1", "mlx5_0:1:5"},
		{"", "", "mlx5_0:1:3"},
		{"", "10.1.0.1", "port 1 of mlx5_1 is not active"},
		{"", "192.0.2.9", "no port of mlx5_0, mlx5_1, mlx5_2 has the address 192.0.2.9"},
		{"", "127.0.0.1", "on loopback"},
		{"mlx5_0", "192.0.2.9", "mlx5_0:1:3"},
		{"mlx5_0", "2001:db8::1", "mlx5_0:1:5"},
		{"mlx5_0:1:2", "10.0.0.1", "mlx5_0:1:2"},
		{"mlx5_2", "10.0.0.1", "mlx5_2:1:0"},
		{"mlx5_0:1:6", "10.0.0.1", "no such port or GID"},
		{"mlx5_0:2", "10.0.0.1", "no such port or GID"},
		{"eth0", "10.0.0.1", "no RDMA device eth0, only mlx5_0, mlx5_1, mlx5_2"},
	} {
		d, _ := parseDevice(c.device)
		local, _ := netip.ParseAddr(c.local)
		port, why := gpuNode().find(Settings{Device: d}, local, ipoib{})
		if why == nil && port.String() != c.want || why != nil && !strings.Contains(why.Detail, c.want) {
			t.Errorf("%+v: %v, %v", c, port, why)
		}
	}
}

func FuzzReceive(f *testing.F) {
	for _, text := range []string{`{"endpoint":{"gid":"10.0.0.1","qp":17,"psn":1,"mtu":4096}}`, `{"fallback":{"reason":"new","detail":"\u001b[2J"}}`, `{}`} {
		f.Add(append([]byte{byte(len(text)), 0}, text...))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		m, err := receive(bytes.NewReader(in), false)
		switch why := m.Fallback; {
		case err != nil:
		case why == nil && m.Endpoint == nil, why != nil && (why.Reason.Hint() == "" || strings.ContainsAny(why.Detail, "\x1b\n")):
			t.Errorf("accepted %+v, %+v", m, why)
		}
	})
}
