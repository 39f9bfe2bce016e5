package doctor

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
)

const (
	netDir = "/sys/class/net"
	// fastLink is the link speed, in Mb/s, from which small packets cost enough CPU time to matter.
	fastLink = 25000
	jumboMTU = 9000
	// roceMTU is the smallest MTU that carries RoCE's largest packets.
	roceMTU = 4200
	// ipHeaders are the IPv4 and ICMP headers of a ping.
	ipHeaders = 28
)

// checkMTU checks the physical interfaces that are up.
func (e *Exam) checkMTU(_ context.Context, f *findings) {
	roce := map[string]bool{}
	for _, p := range e.rocePorts() {
		roce[p.netdev] = true
	}
	largest := 0
	for _, name := range e.list(netDir) {
		if !e.exists(netDir, name, "device") || e.read(netDir, name, "operstate") == "down" {
			continue
		}
		mtu, speed := e.number(netDir, name, "mtu"), e.number(netDir, name, "speed")
		largest = max(largest, mtu)
		raise := fmt.Sprintf("set %d on every switch and host of this network; here: ip link set %s mtu %[1]d", jumboMTU, name)
		switch ethernet := e.read(netDir, name, "type") == "1"; {
		case roce[name] && mtu < roceMTU:
			f.add(Warning, "%s has MTU %d, and RoCE needs %d for its largest packets", name, mtu, roceMTU).fix("%s", raise)
		case ethernet && speed >= fastLink && mtu < roceMTU:
			f.add(Warning, "%s has MTU %d at %d Gb/s, which costs CPU time", name, mtu, speed/1000).fix("%s", raise)
		default:
			f.add(OK, "%s has MTU %d", name, mtu)
		}
	}
	if largest == 0 {
		f.add(Unchecked, "no physical interface is visible").fix("run strake doctor on the host")
	} else if largest > 1500 {
		f.add(Unchecked, "whether switches and peers pass packets of %d bytes", largest).fix("ping -M do -s %d SERVER", largest-ipHeaders)
	}
}

// rdmaPort is a port of an RDMA adapter.
type rdmaPort struct {
	name, link, rate string
	active           bool
	netdev           string // the network interface, if the port uses RoCE
}

func (m Machine) rdmaPorts() (list []rdmaPort) {
	const root = "/sys/class/infiniband"
	for _, device := range m.list(root) {
		for _, port := range m.list(root, device, "ports") {
			dir := filepath.Join(root, device, "ports", port)
			list = append(list, rdmaPort{name: device + "/" + port, link: m.read(dir, "link_layer"), rate: m.read(dir, "rate"),
				active: strings.HasSuffix(m.read(dir, "state"), " ACTIVE"), netdev: m.read(dir, "gid_attrs/ndevs/0")})
		}
	}
	return list
}

// rocePorts returns the active ports on Ethernet. InfiniBand is lossless without any setting.
func (m Machine) rocePorts() (list []rdmaPort) {
	for _, p := range m.rdmaPorts() {
		if p.active && p.link == "Ethernet" && p.netdev != "" {
			list = append(list, p)
		}
	}
	return list
}

func (e *Exam) checkRDMA(_ context.Context, f *findings) {
	ports := e.rdmaPorts()
	if len(ports) == 0 {
		f.add(OK, "there is no RDMA device; strake works without one")
	}
	for _, p := range ports {
		if p.active {
			f.add(OK, "%s is active: %s, %s", p.name, p.link, p.rate)
		} else {
			f.add(Warning, "%s (%s) is not active", p.name, p.link).fix("if it should be, check its cable, its interface and, on InfiniBand, the subnet manager: rdma link")
		}
	}
}

// priorities lists the bits that are set in a mask of Ethernet priorities.
func priorities(mask uint8) (list []string) {
	for p := range 8 {
		if mask&(1<<p) != 0 {
			list = append(list, strconv.Itoa(p))
		}
	}
	return list
}

// checkPFC checks priority flow control on the interfaces that carry RoCE.
func (e *Exam) checkPFC(_ context.Context, f *findings) {
	ports := e.rocePorts()
	for _, p := range ports {
		const enable = "enable it for RoCE's priority alone, here and on the switches; for priority 3: dcb pfc set dev %s prio-pfc all:off 3:on"
		dcb, err := e.DCB(p.netdev)
		switch mask := dcb.PFC; {
		case err != nil:
			f.add(Unchecked, "%s does not report its PFC settings: %v", p.netdev, err).fix("check with the adapter vendor's tool")
		case mask == 0:
			f.add(Warning, "%s carries RoCE without PFC, and RoCE slows down sharply when packets are dropped", p.netdev).fix(enable, p.netdev)
		case mask&1 != 0:
			f.add(Warning, "%s has PFC on priority 0, so a pause also stops unmarked TCP traffic", p.netdev).fix(enable, p.netdev)
		default:
			f.add(OK, "%s has PFC on priority %s", p.netdev, strings.Join(priorities(mask), ", "))
			e.checkMarks(f, p.netdev, dcb)
		}
	}
	if len(ports) == 0 {
		f.add(OK, "no interface carries RoCE, and TCP needs no PFC")
	} else {
		f.add(Unchecked, "the switches' PFC and ECN settings").fix("compare them with \"Set up the network\" in docs/guides/rdma.md")
	}
}

// checkECN checks the congestion control of TCP, and of RoCE where the driver shows it.
func (e *Exam) checkECN(_ context.Context, f *findings) {
	control := e.read("/proc/sys/net/ipv4/tcp_congestion_control")
	switch ecn := e.read("/proc/sys/net/ipv4/tcp_ecn"); {
	case control == "" || ecn == "":
		f.add(Unchecked, "TCP's settings are not visible").fix("sysctl net.ipv4.tcp_congestion_control net.ipv4.tcp_ecn")
	case control == "dctcp":
		f.add(Unchecked, "TCP uses dctcp, which works only if the switches mark packets with ECN").fix("check that the switches mark the queues of strake's traffic")
	default:
		f.add(OK, "TCP needs no ECN; the defaults here are %s and tcp_ecn=%s", control, ecn)
	}
	for _, p := range e.rocePorts() {
		dir := filepath.Join(netDir, p.netdev, "ecn")
		if !e.exists(dir, "roce_rp/enable") {
			f.add(Unchecked, "the driver of %s does not show whether RoCE reacts to ECN", p.netdev).fix("check with the adapter vendor's tool that DCQCN is on")
			continue
		}
		var on uint8
		for prio := range 8 {
			if name := strconv.Itoa(prio); e.read(dir, "roce_rp/enable", name) == "1" && e.read(dir, "roce_np/enable", name) == "1" {
				on |= 1 << prio
			}
		}
		dcb, _ := e.DCB(p.netdev) // checkPFC reports the error
		if off := append(priorities(dcb.PFC&^on), "PRIORITY"); on == 0 || len(off) > 1 {
			f.add(Warning, "RoCE on %s ignores ECN, so congestion ends in pauses or drops", p.netdev).
				fix("echo 1 | tee %s/roce_{rp,np}/enable/%s", dir, off[0])
		} else {
			f.add(OK, "RoCE on %s reacts to ECN on priority %s", p.netdev, strings.Join(priorities(on), ", "))
		}
	}
}
