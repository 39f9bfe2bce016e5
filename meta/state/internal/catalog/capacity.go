package catalog

import (
	"math/bits"

	"strake/internal/errs"
	"strake/internal/layout"
)

func CheckSize(op string, n uint64) error {
	if n < layout.MinVolumeBytes || n > layout.MaxVolumeBytes || n%layout.BlockSize != 0 {
		return errs.New(errs.InvalidArgument, op, "size of %d bytes", n).
			WithHint("a size is a multiple of %d, from %d to %d bytes", layout.BlockSize, layout.MinVolumeBytes, uint64(layout.MaxVolumeBytes))
	}
	return nil
}

func CheckShardLength(op string, n layout.ShardOffset) error {
	if n < layout.BlockSize || n%layout.BlockSize != 0 || n > layout.MaxShardLength {
		return errs.New(errs.InvalidArgument, op, "shard length of %d bytes", n).
			WithHint("a shard length is a multiple of %d, up to %d", layout.BlockSize, layout.MaxShardLength)
	}
	return nil
}

// CheckSize refuses a volume that would not fit in total bytes. A zero geometry means the default. If the
// tier cannot support the geometry, CheckSize returns nil and leaves that error to the command.
func (v *View) CheckSize(op string, size uint64, want layout.Geometry, tier layout.Tier, total uint64) error {
	if g, err := v.t.GeometryFor(op, want, tier); err == nil && g.Valid() {
		return checkFits(op, v.t.tierName(tier), size, g, total)
	}
	return nil
}

// width returns the maximum number of shards per segment in a tier: one per server, or one per device in a
// single-server development cell.
func (t *Tables) width(tier layout.Tier) (n int, what string) {
	devices, servers, all := 0, 0, 0
	t.Servers.Scan(func(_ layout.ServerID, s *Server) bool {
		usable, alive := 0, 0
		for _, id := range s.Devices {
			if d, _ := t.Devices.Get(id); d.State != DeviceDead {
				alive++
				if d.Tier == tier {
					usable++
				}
			}
		}
		devices, servers, all = devices+usable, servers+min(usable, 1), all+min(alive, 1)
		return true
	})
	if all == 1 {
		return devices, "devices"
	}
	return servers, "servers"
}

// GeometryFor checks that a tier supports a geometry. For zero it returns the widest default that fits.
func (t *Tables) GeometryFor(op string, want layout.Geometry, tier layout.Tier) (layout.Geometry, error) {
	width, what := t.width(tier)
	if want == (layout.Geometry{}) {
		want = layout.DefaultGeometry(width)
	}
	if want.Shards() > width {
		refused := errs.New(errs.InvalidArgument, op, "geometry %v needs %d %s, %s has %d", want, want.Shards(), what, t.tierName(tier), width)
		if tier != layout.Hot || t.tiered() {
			return want, refused.WithHint("choose another tier or geometry, or add servers: strake chunkd serve --tier %v", tier)
		}
		if want == (layout.Geometry{K: 1, M: 1}) {
			return want, refused.WithHint("it is the smallest geometry: add %s", what)
		}
		return want, refused.WithHint("choose a smaller geometry or add %s", what)
	}
	return want, nil
}

// CheckCapacity refuses a volume that would not fit in its tier even if the tier were empty.
func (t *Tables) CheckCapacity(op string, size uint64, g layout.Geometry, tier layout.Tier) error {
	var total uint64
	t.Devices.Scan(func(_ layout.DeviceID, d *Device) bool {
		if d.State != DeviceDead && d.Tier == tier {
			total += d.Total
		}
		return true
	})
	return checkFits(op, t.tierName(tier), size, g, total)
}

func checkFits(op, where string, size uint64, g layout.Geometry, total uint64) error {
	// size * (k+m) > total * k, in 128 bits.
	needHi, needLo := bits.Mul64(size, uint64(g.Shards()))
	haveHi, haveLo := bits.Mul64(total, uint64(g.K))
	if needHi > haveHi || needHi == haveHi && needLo > haveLo {
		hi, lo := haveHi, haveLo
		most, _ := bits.Div64(hi, lo, uint64(g.Shards()))
		return errs.New(errs.NoSpace, op, "%s is beyond %s's capacity: its devices have %s, which hold %s at %v",
			layout.SizeText(size), where, layout.SizeText(total), layout.SizeText(most), g).
			WithHint("choose a smaller size or add devices")
	}
	return nil
}
