package nvmet

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"strake/client"
	"strake/node/export"
	"strake/node/export/nbd"
	"strake/node/export/ublk"
)

const (
	// DefaultPort is the port that IANA assigns to NVMe over Fabrics.
	DefaultPort = 4420
	// MaxVolumes is the most volumes that one gateway exports. Each volume needs an ANA group.
	MaxVolumes = 128
	// MaxMultipathID is the highest number of a gateway.
	MaxMultipathID = 15
)

// Config describes a gateway.
type Config struct {
	// Volumes names the volumes, snapshots and tags to export.
	Volumes []string
	// Transport is "tcp" or "rdma".
	Transport string
	// Listen is the address for initiators. Start does not restrict it to loopback.
	Listen netip.AddrPort
	// Hosts lists the initiators that may connect. An empty list admits all.
	Hosts []Host
	// MultipathID is 0 for a volume's only gateway. Gateways that share volumes each
	// have their own number, from 1 to MaxMultipathID.
	MultipathID int
	// Driver is "ublk", "nbd", or "" for the fastest one that can resize a device.
	Driver string
	// Force takes the volumes from their writers when the gateway starts.
	Force bool
	// Class and IOTimeout are as in export.Options.
	Class     string
	IOTimeout time.Duration
	// OnFull is what writes do without space: "wait" or "fail". "" is wait.
	OnFull string
	// Guard returns the command for a watchdog process that cleans up if the gateway dies. The command must
	// call the function Guard with record, which is a file's path, and with its standard input. It is
	// required.
	Guard func(record string) *exec.Cmd
	// Logger receives changes of state. It is required.
	Logger *slog.Logger
}

// Check returns an ErrInvalidArgument if the configuration is invalid. It makes no checks that depend on the machine.
func (c Config) Check() error {
	invalid := func(format string, args ...any) *client.Error {
		return client.NewError(client.ErrInvalidArgument, "serve NVMe", format, args...)
	}
	switch {
	case len(c.Volumes) == 0 || len(c.Volumes) > MaxVolumes:
		return invalid("a gateway exports 1 to %d volumes, not %d", MaxVolumes, len(c.Volumes)).WithHint("for more, run a second gateway on another port")
	case c.Transport != "tcp" && c.Transport != "rdma":
		return invalid("unknown transport %q", c.Transport).WithHint("use tcp or rdma")
	case c.Transport == "rdma" && c.Listen.Addr().IsLoopback(): // the kernel would listen on every RDMA device
		return invalid("RDMA can't listen on loopback").WithHint("give --listen the address of an RDMA interface; `rdma link` lists them")
	case c.MultipathID < 0 || c.MultipathID > MaxMultipathID:
		return invalid("multipath id %d is out of range", c.MultipathID).WithHint("number the gateways from 1 to %d", MaxMultipathID)
	case c.Driver != "" && c.Driver != "ublk" && c.Driver != "nbd":
		return invalid("driver %q can't back an NVMe export", c.Driver).WithHint("use ublk or nbd")
	case c.OnFull != "" && c.OnFull != "wait" && c.OnFull != "fail":
		return invalid("OnFull is %q", c.OnFull).WithHint("use wait or fail")
	case c.IOTimeout < 0:
		return invalid("the I/O timeout is negative").WithHint("use 0 to wait without limit")
	}
	return checkHosts(c.Hosts)
}

// ResolveAddress resolves HOST[:PORT]. An empty host means every IPv4 address.
func ResolveAddress(ctx context.Context, address string) (netip.AddrPort, error) {
	op := "listen on " + strconv.Quote(address)
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		host, service = strings.Trim(address, "[]"), strconv.Itoa(DefaultPort)
	} else if host == "" {
		host = "0.0.0.0"
	}
	port, err := strconv.ParseUint(service, 10, 16)
	if err != nil || port == 0 {
		return netip.AddrPort{}, client.NewError(client.ErrInvalidArgument, op, "the port must be a number from 1 to 65535").
			WithHint("use HOST:PORT, such as 127.0.0.1:%d", DefaultPort)
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return netip.AddrPort{}, &client.Error{Op: op, Kind: client.ErrInvalidArgument, Cause: err, Hint: "use an IP address of this machine"}
		}
		ip = preferIPv4(found)
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(port)), nil
}

func preferIPv4(ips []netip.Addr) netip.Addr {
	for _, ip := range ips {
		if ip.Unmap().Is4() {
			return ip
		}
	}
	return ips[0]
}

// chooseDriver never picks loop, whose devices fail their I/O when the gateway dies (N3 in doc.go).
func (c Config) chooseDriver() (export.Driver, error) {
	fast, resizable := ublk.Driver{}, nbd.Driver{}
	switch {
	case c.Driver == "nbd":
		return resizable, resizable.Available()
	case c.Driver == "ublk" || fast.CanResize():
		return fast, fast.Available()
	}
	err := resizable.Available()
	if err == nil {
		return resizable, nil
	}
	if fast.Available() == nil {
		return fast, nil
	}
	return nil, &client.Error{Op: "serve NVMe", Kind: client.ErrUnavailable, Message: "neither ublk nor nbd is available", Cause: err,
		Hint: "load one of them with `modprobe nbd` or `modprobe ublk_drv`"}
}

// removeDevice deletes the block device of a gateway that has died.
func removeDevice(path string) error {
	switch {
	case strings.HasPrefix(path, "/dev/ublkb"):
		return ublk.Driver{}.Remove(path)
	case strings.HasPrefix(path, "/dev/nbd"):
		return nbd.Driver{}.Remove(path)
	}
	return nil
}
