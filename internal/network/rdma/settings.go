package rdma

import (
	"strconv"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network/rdma/flow"
)

// Mode says whether data connections use RDMA.
type Mode string

// The modes.
const (
	Auto    Mode = "auto"    // RDMA where it works, otherwise TCP
	Require Mode = "require" // a connection without RDMA fails
	Off     Mode = "off"
)

// DefaultMemory is the default of Settings.Memory.
const DefaultMemory = 2 << 30

// Install tells the user of a program without RDMA what to do.
const Install = "install the package strake-rdma, or build it with `make build RDMA=1` (docs/guides/rdma.md)"

// Settings are what the user has chosen.
type Settings struct {
	Mode   Mode
	Device Device
	Memory int64  // the most that the buffers of this process's connections may lock, in bytes
	PKey   uint16 // the InfiniBand partition; 0 means that of the interface which carries the TCP connection
}

// Device overrides the choice of a port. The zero value chooses by the route.
type Device struct {
	Name   string
	Port   int // 0 means any
	GID    int // the index in the port's table, if HasGID
	HasGID bool
}

// Parse reads the values of --rdma, --rdma-device, --rdma-memory and --rdma-pkey. Empty ones mean the default.
// Error: InvalidArgument.
func Parse(mode, device, memory, pkey string) (s Settings, err error) {
	s.Mode = Mode(strings.ToLower(strings.TrimSpace(mode)))
	switch s.Mode {
	case Auto, Require, Off:
	case "":
		s.Mode = Auto
	case "required":
		s.Mode = Require
	case "false", "no", "0":
		s.Mode = Off
	default:
		return s, errs.New(errs.InvalidArgument, "", "rdma is %q", mode).WithHint("use auto (RDMA where it works, else TCP), require or off")
	}
	if s.Device, err = parseDevice(strings.TrimSpace(device)); err != nil {
		return s, err
	}
	s.PKey, err = parsePKey(strings.TrimSpace(pkey))
	if err != nil {
		return s, err
	}
	s.Memory = DefaultMemory
	if strings.TrimSpace(memory) != "" {
		if s.Memory, err = layout.ParseSize(memory); err != nil {
			return s, errs.As(err, errs.InvalidArgument, "rdma-memory is %q", memory)
		}
	}
	if s.Memory < flow.Bytes {
		return s, errs.New(errs.InvalidArgument, "", "rdma-memory is %s, and one connection needs %s", layout.SizeText(uint64(s.Memory)), layout.SizeText(flow.Bytes))
	}
	return s, nil
}

// parseDevice also takes NAME/PORT, which is how `rdma link` prints a port.
func parseDevice(text string) (d Device, err error) {
	if text == "" || strings.EqualFold(text, "auto") {
		return d, nil
	}
	bad := errs.New(errs.InvalidArgument, "", "rdma-device is %q", text).WithHint("name one device, as NAME[:PORT[:GID]]: mlx5_0, mlx5_0:1 or mlx5_0:1:3; see `rdma link`")
	parts := strings.Split(strings.ReplaceAll(text, "/", ":"), ":")
	d.Name = parts[0]
	if d.Name == "" || len(parts) > 3 || strings.ContainsAny(d.Name, ", ") {
		return d, bad
	}
	for i, part := range parts[1:] {
		n, err := strconv.ParseUint(strings.TrimSpace(part), 10, 8)
		switch {
		case err != nil || i == 0 && n == 0:
			return d, bad
		case i == 0:
			d.Port = int(n)
		default:
			d.GID, d.HasGID = int(n), true
		}
	}
	return d, nil
}

// parsePKey takes a partition key as sysfs prints it. It also takes a decimal number, which is what 0x8001
// becomes in a configuration file if it has no quotes.
func parsePKey(text string) (uint16, error) {
	if text == "" || strings.EqualFold(text, "auto") {
		return 0, nil
	}
	digits, hexadecimal := strings.CutPrefix(strings.ToLower(text), "0x")
	base := 10
	if hexadecimal {
		base = 16
	}
	key, err := strconv.ParseUint(digits, base, 16)
	if err != nil || key&^fullMember == 0 {
		return 0, errs.New(errs.InvalidArgument, "", "rdma-pkey is %q", text).
			WithHint("give a partition key such as 0x8001, not its index; see /sys/class/infiniband/*/ports/*/pkeys")
	}
	return uint16(key), nil
}
