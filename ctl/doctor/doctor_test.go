package doctor

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mdlayher/netlink"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/vfs"
)

// inBubble runs a test on fake time, so that a slow machine cannot time a check out.
func inBubble(t *testing.T, name string, test func(*fake)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newFake(t)) }) })
}

func TestASoundMachineHasNoComplaints(t *testing.T) {
	for name, prepare := range map[string]func(*fake){"server": func(*fake) {}, "node": (*fake).asNode} {
		inBubble(t, name, func(m *fake) {
			prepare(m)
			for _, f := range m.run() {
				if (f.Status == Warning || f.Status == Problem) && f.Check != "agent" {
					m.t.Errorf("%+v", f)
				}
			}
		})
	}
}

type fault struct {
	start, text string
	cause       func(*fake)
}

var storageFaults = []fault{
	{"ok file-system", "/mnt/raft log/meta is on ext4", func(*fake) {}},
	{"ok file-system", "/data is on xfs", func(m *fake) { m.link("/data", "mnt/a"); m.Services[1].Dirs[0] = "/data" }},
	{"problem file-system", "/mnt/b does not exist", func(m *fake) { m.Services[1].Dirs[0] = "/mnt/b" }},
	{"problem file-system", "not a directory", func(m *fake) { m.Services[1].Dirs[0] = "/mnt/a/.keep" }},
	{"problem file-system", "on btrfs", func(m *fake) { m.remount("xfs", "btrfs") }},
	{"problem file-system", "on nfs4", func(m *fake) { m.remount("xfs", "nfs4") }},
	{"warning file-system", "a reboot loses it", func(m *fake) { m.remount("xfs", "tmpfs") }},
	{"warning file-system", "not tested", func(m *fake) { m.remount("xfs", "overlay") }},
	{"problem file-system", "read-only", func(m *fake) { m.remount("rw,noatime", "ro") }},
	{"warning file-system", "root file system", func(m *fake) { m.remount("/mnt/a ", "/mnt/ab ") }},
	{"warning file-system", "fail together", func(m *fake) { m.put("/mnt/a/2/x", ""); m.Services[1].Dirs = []string{"/mnt/a", "/mnt/a/2"} }},
	{"warning file-system", "Raft log", func(m *fake) { m.Services[0].Dirs[0] = "/mnt/a/meta" }},
	{"warning file-system", "chown strake: /mnt/a", func(m *fake) { m.ServiceUser = os.Geteuid() + 1 }},
	{"warning file-system", "has only", func(m *fake) {
		m.Usage = func(string) (vfs.Usage, error) { return vfs.Usage{Total: 100, Free: 14}, nil }
	}},
	{"unchecked file-system", "mount /proc", func(m *fake) { m.remove("/proc") }},
	{"ok write-cache", "nvme0n1, below /mnt/a", func(*fake) {}},
	{"warning write-cache", "power-loss protection", func(m *fake) { m.put(nvme0+"/queue/write_cache", "write back") }},
	{"problem write-cache", "without barriers", func(m *fake) {
		m.put(nvme0+"/queue/write_cache", "write back")
		m.remount("p1 rw", "p1 rw,nobarrier")
	}},
	{"problem write-cache", "does not flush", func(m *fake) { m.put(nvme0+"/device/scsi_disk/0:0:0:0/cache_type", "write back") }},
	{"warning write-cache", "nvme0n1, below /mnt/a", func(m *fake) { // below LVM
		m.put(nvme0+"/queue/write_cache", "write back")
		m.link("/sys/devices/dm-0/slaves/nvme0n1p1", "../../pci/nvme0n1/nvme0n1p1")
		m.link("/sys/dev/block/259:1", "../../devices/dm-0")
	}},
	{"unchecked write-cache", "no block device", func(m *fake) { m.remove("/sys/dev") }},
}

var kernelFaults = []fault{
	{"problem limits", "needs 112 to start", func(m *fake) { m.setLimits(1, "100", "0") }},
	{"warning limits", "(pid 7) may open only 1024", func(m *fake) { m.Services[1].PID = 7; m.setLimits(7, "1024", "0") }},
	{"warning limits", "memlock", func(m *fake) { m.asNode(); m.setLimits(1, "1048576", "65536") }},
	{"unchecked limits", "systemctl start strake-chunkd", func(m *fake) {
		m.put("/etc/systemd/system/multi-user.target.wants/strake-chunkd.service", "")
	}},
	{"warning io-uring", "falls back to io_uring", func(m *fake) { m.refuse("aio") }},
	{"warning io-uring", "blocks a thread", func(m *fake) { m.refuse("io_uring aio") }},
	{"problem io-uring", "will not start", func(m *fake) { m.refuse("io_uring"); m.Services[1].Engine = "io_uring" }},
	{"problem io-uring", "auto", func(m *fake) { m.refuse("aio"); m.Services[1].Engine = "aio" }},
	{"warning io-uring", "only for root", func(m *fake) {
		m.put("/proc/sys/kernel/io_uring_disabled", "1")
		m.Services[1].Engine = "io_uring"
	}},
	{"problem modules", "lacks nvmet_tcp", func(m *fake) { m.put(modules+"/modules.dep", "kernel/nbd.ko:") }},
	{"warning modules", "lacks ublk_drv or nbd", func(m *fake) { m.asNode(); m.put(modules+"/modules.dep", "") }},
	{"warning modules", "/dev/fuse", func(m *fake) { m.asNode(); m.remove("/dev/fuse") }},
	{"unchecked modules", "modprobe ublk_drv", func(m *fake) { m.remove("/lib") }},
	{"ok versions", "every block driver", func(*fake) {}},
	{"ok versions", "ublk (6.5)", func(m *fake) { m.put("/proc/sys/kernel/osrelease", "5.14.0-427.el9.x86_64") }},
	{"warning versions", "nbd (5.14)", func(m *fake) { m.asNode(); m.put("/proc/sys/kernel/osrelease", "5.10.0-28-amd64") }},
	{"problem versions", "loop (5.8)", func(m *fake) { m.put("/proc/sys/kernel/osrelease", "5.4.0") }},
	{"warning versions", "QEMU 4.1", func(m *fake) {
		m.asNode()
		m.QEMU = func(context.Context) string { return "qemu-img version 4.1.1 (Debian 1:4.1)" }
	}},
	{"warning gpudirect", "driver is not loaded", func(m *fake) { m.asNode(); m.remove("/sys/module/nvidia") }},
	{"warning gpudirect", "modprobe nvidia_fs", func(m *fake) { m.asNode(); m.remove("/sys/module/nvidia_fs") }},
	{"warning gpudirect", "no RDMA port", func(m *fake) { m.asNode(); m.remove("/sys/class/infiniband") }},
	{"warning gpudirect", "IOMMU", func(m *fake) { m.asNode(); m.put(gpu0+"/iommu_group/type", "DMA-FQ") }},
	{"ok gpudirect", "ready", func(m *fake) { m.asNode(); m.put(gpu0+"/iommu_group/type", "DMA-FQ"); m.Arch = "arm64" }},
	{"ok gpudirect", "ready", func(m *fake) { m.asNode(); m.put(cufileConfig, `{"allow_compat_mode": true}`) }},
	{"ok gpudirect", "ready", func(m *fake) { m.asNode(); m.put(cufileConfig, `// "allow_compat_mode": false`) }},
	{"warning gpudirect", "set allow_compat_mode to true", func(m *fake) {
		m.asNode()
		m.put(cufileConfig, "{\r\n \"allow_compat_mode\" : false,\r\n}")
	}},
	{"ok gpudirect", "no NVIDIA GPU", func(m *fake) { m.asNode(); m.put(gpu0+"/class", "0x068000") }},
	{"unchecked gpudirect", "gdscheck", (*fake).asNode},
	{"warning agent", "systemctl enable", (*fake).asNode},
	{"warning mounts", "add fuse.strake to PRUNEFS", func(m *fake) { m.installUpdatedb("# PRUNEFS=\"fuse.strake\"\nPRUNEFS=\"NFS fuse.ceph\"") }},
	{"ok mounts", "updatedb skips", func(m *fake) { m.installUpdatedb(`PRUNEFS = "NFS FUSE.strake"`) }},
	{"warning mounts", "AppArmor", func(m *fake) {
		m.asNode()
		m.put("/sys/module/apparmor/parameters/enabled", "Y")
		m.put("/etc/apparmor.d/fusermount3", "profile fusermount3")
	}},
}

func (m *fake) installUpdatedb(config string) {
	m.asNode()
	m.put("/usr/bin/updatedb", "")
	m.put("/etc/updatedb.conf", config)
}

var networkFaults = []fault{
	{"warning mtu", "RoCE needs 4200", func(m *fake) { m.put(ens1+"/mtu", "1500") }},
	{"warning mtu", "ip link set ens1 mtu 9000", func(m *fake) { m.put(ens1+"/mtu", "1500"); m.remove("/sys/class/infiniband") }},
	{"unchecked mtu", "ping -M do -s 8972", func(*fake) {}},
	{"problem ports", "7410, which is in use", func(m *fake) { m.listen(7410) }},
	{"ok ports", "(pid 7) listens", func(m *fake) { m.listen(7410); m.Services[1].PID = 7 }},
	{"warning ports", "nothing listens", func(m *fake) { m.Services[1].PID = 7 }},
	{"problem ports", "not an address of this machine", func(m *fake) { m.Services[1].Listen[0] = "192.0.2.2:7410" }},
	{"problem ports", "configured twice", func(m *fake) { m.Services[1].Metrics = ":7400" }},
	{"problem ports", "HOST:PORT", func(m *fake) { m.Services[1].Metrics = "9410" }},
	{"warning ports", "outgoing connection", func(m *fake) { m.Services[1].Metrics = ":40000" }},
	{"ok ports", ":40000 is free", func(m *fake) {
		m.Services[1].Metrics = ":40000"
		m.put("/proc/sys/net/ipv4/ip_local_reserved_ports", "8080,39999-40001")
	}},
	{"warning rdma", "mlx5_0/1 (Ethernet) is not active", func(m *fake) { m.put(ibPort+"/state", "1: DOWN") }},
	{"ok pfc", "no interface carries RoCE", func(m *fake) { m.put(ibPort+"/link_layer", "InfiniBand") }},
	{"warning pfc", "without PFC", func(m *fake) { m.setDCB(0, nil) }},
	{"warning pfc", "priority 0", func(m *fake) { m.setDCB(0xff, nil) }},
	{"warning pfc", "dcb app replace dev ens1 dscp-prio 26:3", func(m *fake) { m.setDCB(1<<3, nil) }},
	{"warning pfc", "dscp-prio 34:4", func(m *fake) { m.setDCB(1<<4, map[uint8]uint8{26: 3}) }},
	{"unchecked pfc", "only on a VLAN", func(m *fake) {
		m.setDCB(1<<3, nil)
		m.put(ens1+"/upper_ens1.7/uevent", "DEVTYPE=vlan")
	}},
	{"warning pfc", "ens1: background; mark each of them: strake class set background --dscp 26", func(m *fake) {
		m.useRDMA(Class{"training", 26}, Class{"background", 0})
	}},
	{"warning pfc", "strake class set training --dscp 40", func(m *fake) {
		m.setDCB(1<<3, map[uint8]uint8{26: 1, 40: 3})
		m.useRDMA(Class{"training", 26})
	}},
	{"ok pfc", "every class", func(m *fake) { m.useRDMA(Class{"training", 26}) }},
	{"unchecked pfc", "classes' marks", func(m *fake) { m.useRDMA() }},
	{"unchecked pfc", "does not report", func(m *fake) { m.DCB = func(string) (DCB, error) { return DCB{}, errNoPFC } }},
	{"warning ecn", "enable/3", func(m *fake) { m.put(ens1+"/ecn/roce_np/enable/3", "0") }},
	{"unchecked ecn", "DCQCN", func(m *fake) { m.remove(ens1 + "/ecn") }},
	{"unchecked ecn", "dctcp", func(m *fake) { m.put("/proc/sys/net/ipv4/tcp_congestion_control", "dctcp") }},
}

var cellFaults = []fault{
	{"warning clock", "nothing synchronizes", func(m *fake) { m.ClockSynced = func() (bool, error) { return false, nil } }},
	{"warning clock", "1m0s behind", func(m *fake) { m.Cell.Members[0].Offset = time.Minute }},
	{"problem clock", "3h0m0s ahead of", func(m *fake) { m.Cell.Members[0].Offset = -3 * time.Hour }},
	{"ok clock", "within 5s", func(m *fake) { m.Cell.Members[0].Offset, m.Cell.Members[0].Margin = 3*time.Second, 2*time.Second }},
	{"unchecked clock", "does not report its time", func(m *fake) { m.Cell.Members[0].Margin = 0 }},
	{"unchecked clock", "skew", func(m *fake) { m.Cell = Cell{} }},
	{"warning versions", "1 server runs strake v1, such as b:7410", func(m *fake) { m.Cell.Servers[0].Version = "v1" }},
	{"warning versions", "replaced", func(m *fake) { m.Services[1].PID = 7; m.link("/proc/7/exe", "/usr/bin/strake (deleted)") }},
	{"warning cell", "does not answer", func(m *fake) { m.Cell.Members[0].Err = errs.Unavailable }},
	{"problem cell", "--credentials", func(m *fake) { m.Cell.Members[0].Err = errs.Unauthenticated }},
	{"problem cell", "no leader", func(m *fake) { m.Cell.Leader = errs.Unavailable }},
	{"problem cell", "2 more chunk servers", func(m *fake) { m.Cell.Servers = slices.Repeat([]Server{{Dialed: true, Err: errs.Unavailable}}, 7) }},
	{"unchecked cell", "no time", func(m *fake) { m.Cell.Servers[0] = Server{Err: errs.Deadline} }},
	{"problem certificates", "has no credentials", func(m *fake) { m.Services[1].Listen[0] = "192.0.2.1:7410" }},
	{"warning certificates", "every right", func(m *fake) { m.Services[1].Listen[0], m.Services[1].Insecure = ":7410", true }},
	{"ok certificates", "valid until", func(m *fake) { m.credentials(60 * day) }},
	{"warning certificates", "strake ca renew", func(m *fake) { m.credentials(75 * day) }},
	{"problem certificates", "expired", func(m *fake) { m.credentials(91 * day) }},
	{"problem certificates", "set this machine's clock", func(m *fake) { m.credentials(-day) }},
	{"warning certificates", "strake ca rotate", func(m *fake) { m.credentials(3600 * day) }},
	{"problem certificates", "chmod 600", func(m *fake) { must(m.t, os.Chmod(filepath.Join(m.credentials(0), identity.KeyFile), 0o644)) }},
	{"problem certificates", "peers will refuse", func(m *fake) {
		must(m.t, identity.Files{CA: identity.EncodeCertificates(identitytest.New(m.t, nil).Certificate())}.Write(m.credentials(0)))
	}},
}

// credentials gives the machine a certificate of some age, and returns its directory.
func (m *fake) credentials(age time.Duration) string {
	m.Credentials = []string{identitytest.New(m.t, nil).Dir(identity.Chunk, "c")}
	m.Now = func() time.Time { return time.Now().Add(age) }
	return m.Credentials[0]
}

func TestEachFaultIsFoundWithItsRemedy(t *testing.T) {
	for _, f := range slices.Concat(storageFaults, kernelFaults, networkFaults, cellFaults) {
		inBubble(t, f.start+" "+f.text, func(m *fake) {
			f.cause(m)
			m.want(f.start, f.text)
		})
	}
}

func TestACheckThatHangsIsReportedAndHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		list := runAll(t.Context(), []check{{"disk", func(context.Context, *findings) { <-t.Context().Done() }},
			{"clock", func(_ context.Context, f *findings) { f.add(OK, "fine") }}})
		if len(list) != 2 || list[0].Status != Unchecked || list[1].Status != OK {
			t.Errorf("got %+v", list)
		}
	})
}

func FuzzDecodePFC(f *testing.F) {
	e := netlink.NewAttributeEncoder()
	e.String(dcbAttrIfname, "ens1")
	e.Nested(dcbAttrIEEE, func(e *netlink.AttributeEncoder) error {
		e.Bytes(1, make([]byte, 59))
		e.Bytes(dcbAttrIEEEPFC, append([]byte{8, 1 << 3}, make([]byte, 134)...))
		e.Nested(dcbAttrAppTable, func(e *netlink.AttributeEncoder) error {
			e.Bytes(dcbAttrApp, binary.NativeEndian.AppendUint16([]byte{dcbSelectorDSCP, 3}, 26))
			e.Bytes(dcbAttrApp, binary.NativeEndian.AppendUint16([]byte{3, 5}, 4791)) // a UDP port
			return nil
		})
		return nil
	})
	body, err := e.Encode()
	reply := append(make([]byte, dcbHeader), body...)
	if dcb, bad := decodeDCB(reply); dcb.PFC != 1<<3 || len(dcb.Priorities) != 1 || dcb.Priorities[26] != 3 || errors.Join(err, bad) != nil {
		f.Fatalf("got %+v, %v, %v", dcb, err, bad)
	}
	f.Add(reply)
	f.Add(reply[:2])
	f.Fuzz(func(t *testing.T, reply []byte) {
		if dcb, err := decodeDCB(reply); err != nil && dcb.PFC != 0 {
			t.Errorf("mask %b with the error %v", dcb.PFC, err)
		}
	})
}
