package doctor

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/internal/network/rdma"
	"strake/internal/network/rdma/rdmatest"
	"strake/internal/vfs"
)

const (
	nvme0   = "/sys/devices/pci/nvme0n1"
	gpu0    = pciDir + "/0000:17:00.0"
	ibPort  = "/sys/class/infiniband/mlx5_0/ports/1"
	ens1    = netDir + "/ens1"
	modules = "/lib/modules/6.12.0"
	mounts  = `20 1 8:1 / / rw - ext4 /dev/sda1 rw
21 20 259:1 / /mnt/a rw,noatime - xfs /dev/nvme0n1p1 rw
22 20 259:9 / /mnt/raft\040log rw - ext4 /dev/nvme1n1 rw
`
)

// fake is a machine made of files. It starts out without any fault.
type fake struct {
	*Exam
	t *testing.T
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFake(t *testing.T) *fake {
	root, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	m := &fake{t: t, Exam: &Exam{Version: "v2", Machine: Machine{Root: root, Arch: "amd64", Now: time.Now,
		ClockSynced: func() (bool, error) { return true, nil },
		TryEngine:   func(vfs.EngineKind) error { return nil },
		Usage:       func(string) (vfs.Usage, error) { return vfs.Usage{Total: 100 << 30, Free: 50 << 30}, nil },
		Addresses:   func() ([]netip.Addr, error) { return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil }},
		Services: []Service{{Role: Meta, Dirs: []string{"/mnt/raft log/meta"}, Listen: []string{"127.0.0.1:7400"}},
			{Role: Chunk, Dirs: []string{"/mnt/a"}, Listen: []string{"127.0.0.1:7410"}, Engine: "auto"}, {Role: Gateway}},
		Cell: Cell{Chosen: true, Members: []Member{{Address: "a:7400", Version: "v2", Margin: time.Millisecond}},
			Servers: []Server{{Address: "b:7410", Version: "v2", Dialed: true}}}}}
	for path, text := range map[string]string{
		"/proc/1/mountinfo": strings.TrimSpace(mounts), "/proc/sys/kernel/osrelease": "6.12.0", "/mnt/a/.keep": "", "/mnt/raft log/.keep": "", "/dev/fuse": "",
		"/proc/sys/net/ipv4/ip_local_port_range": "32768\t60999", "/proc/sys/net/ipv4/tcp_ecn": "2", "/proc/sys/net/ipv4/tcp_congestion_control": "cubic",
		nvme0 + "/queue/write_cache": "write through", nvme0 + "/nvme0n1p1/partition": "1", "/sys/devices/pci/nvme1n1/queue/write_cache": "write through",
		modules + "/modules.dep":     "kernel/nbd.ko.xz:\nkernel/nvmet-tcp.ko.xz:\nkernel/nvmet-rdma.ko.xz:\nkernel/nvme-tcp.ko.xz:\nkernel/nvme-rdma.ko.xz:",
		modules + "/modules.builtin": "kernel/fs/fuse/fuse.ko", "/sys/module/nvidia/version": "570", "/sys/module/nvidia_fs/version": "2",
		ens1 + "/device/vendor": "0x15b3", ens1 + "/operstate": "up", ens1 + "/mtu": "9000", ens1 + "/speed": "100000", ens1 + "/type": "1",
		ens1 + "/ecn/roce_rp/enable/3": "1", ens1 + "/ecn/roce_np/enable/3": "1", netDir + "/lo/mtu": "65536",
		ibPort + "/state": "4: ACTIVE", ibPort + "/link_layer": "Ethernet", ibPort + "/rate": "100 Gb/sec (4X EDR)", ibPort + "/gid_attrs/ndevs/0": "ens1",
		gpu0 + "/vendor": "0x10de", gpu0 + "/class": "0x030200", gpu0 + "/iommu_group/type": "identity",
	} {
		m.put(path, text)
	}
	m.link("/proc/self", "1")
	m.link("/sys/dev/block/259:1", "../../devices/pci/nvme0n1/nvme0n1p1")
	m.link("/sys/dev/block/259:9", "../../devices/pci/nvme1n1")
	m.setLimits(1, "1048576", "unlimited")
	m.setDCB(1<<3, map[uint8]uint8{26: 3})
	m.listen()
	return m
}

func (m *fake) put(path, text string) {
	must(m.t, os.MkdirAll(filepath.Dir(m.Root+path), 0o755))
	must(m.t, os.WriteFile(m.Root+path, []byte(text+"\n"), 0o644))
}

func (m *fake) link(path, target string) {
	m.remove(path)
	must(m.t, os.MkdirAll(filepath.Dir(m.Root+path), 0o755))
	must(m.t, os.Symlink(target, m.Root+path))
}

func (m *fake) remove(path string) { must(m.t, os.RemoveAll(m.Root+path)) }

func (m *fake) remount(old, with string) {
	m.put("/proc/1/mountinfo", strings.TrimSpace(strings.Replace(mounts, old, with, 1)))
}

func (m *fake) setLimits(pid int, files, locked string) {
	m.put(fmt.Sprintf("/proc/%d/limits", pid), fmt.Sprintf("Limit  Soft Limit  Hard Limit  Units\n"+
		"Max open files            %-20s %-20[1]s files\nMax locked memory         %-20s %-20[2]s bytes", files, locked))
}

// listen sets the ports that are in use on all addresses.
func (m *fake) listen(ports ...int) {
	table := "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode"
	for i, port := range ports {
		table += fmt.Sprintf("\n%4d: 00000000:%04X 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 %d 1 0 100 0 0 10 0", i, port, 100+i)
	}
	m.put("/proc/net/tcp", table)
}

func (m *fake) setDCB(pfc uint8, priorities map[uint8]uint8) {
	m.DCB = func(string) (DCB, error) { return DCB{PFC: pfc, Priorities: priorities}, nil }
}

// useRDMA makes the program use RDMA, in a cell with some classes.
func (m *fake) useRDMA(classes ...Class) {
	m.RDMA = new(rdmatest.Fabric).Host(rdma.Settings{})
	m.Cell.Classes = classes
}

// asNode makes it a GPU node whose agent is not running.
func (m *fake) asNode() { m.Services = []Service{{Role: Node, Socket: m.Root + "/agent.sock"}} }

// refuse makes some engines fail.
func (m *fake) refuse(kinds string) {
	m.TryEngine = func(kind vfs.EngineKind) error {
		if strings.Contains(kinds, string(kind)) {
			return errors.New("operation not permitted")
		}
		return nil
	}
}

// want requires a finding that starts with a status and a check, and contains a text.
func (m *fake) want(start, text string) {
	m.t.Helper()
	var all []string
	for _, f := range m.run() {
		line := fmt.Sprintf("%s %s: %s; %s", f.Status, f.Check, f.Message, f.Remedy)
		if all = append(all, line); strings.HasPrefix(line, start+":") && strings.Contains(line, text) {
			return
		}
	}
	m.t.Errorf("no %s with %q in:\n%s", start, text, strings.Join(all, "\n"))
}

func (m *fake) run() []Finding {
	m.t.Helper()
	list := m.Run(m.t.Context())
	for _, f := range list {
		if (f.Status == OK) != (f.Remedy == "") || strings.Contains(f.Message+f.Remedy, "%!") {
			m.t.Errorf("a finding must have a remedy unless it is OK, and no format error: %+v", f)
		}
	}
	return list
}
