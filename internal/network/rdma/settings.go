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
	Auto    Mode = "auto"    // where it works, and else TCP
	Require Mode = "require" // a connection without it fails
	Off     Mode = "off"
)

// DefaultMemory is the default of Settings.Memory.
const DefaultMemory = 2 << 30

// Install tells the user of a program without RDMA what to do.
const Install = "install the package strake-rdma, or build it with `make build RDMA=1` (docs/rdma.md)"

// Settings are what the user has chosen.
type Settings struct {
	Mode   Mode
	Device Device
	Memory int64 // the most that the buffers of this process's connections may lock, in bytes
}

// Device overrides the choice of a port. The zero value chooses by the route.
type Device struct {
	Name   string
	Port   int // 0: any
	GID    int // the index in the port's table, if HasGID
	HasGID bool
}

// Parse reads the values of --rdma, --rdma-device and --rdma-memory. Empty ones mean the default.
// Error: InvalidArgument.
func Parse(mode, device, memory string) (s Settings, err error) {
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
