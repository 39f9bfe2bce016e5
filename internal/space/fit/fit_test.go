package fit

import (
	"fmt"
	"testing"

	"strake/internal/layout"
)

const mib = 1 << 20

// cellOf returns a cell of empty servers with one device each, of so many MiB.
func cellOf(sizes ...uint64) (c Cell) {
	for i, size := range sizes {
		c.Devices = append(c.Devices, Device{Server: layout.ServerID(i + 1), Domain: fmt.Sprintf("z/r/h%d", i), Total: size * mib, Free: int64(size * mib)})
	}
	return c
}

func (c Cell) in(domains ...string) Cell {
	for i, domain := range domains {
		c.Devices[i].Domain = domain
	}
	return c
}

func (c Cell) promising(k, m uint8, size uint64) Cell {
	c.Promised = append(c.Promised, Load{layout.Geometry{K: k, M: m}, size * mib})
	return c
}

func TestRoom(t *testing.T) {
	single := cellOf(80, 80, 160)
	single.Single = true
	for i := range single.Devices {
		single.Devices[i].Server = 1
	}
	for _, c := range []struct {
		name string
		cell Cell
		k, m uint8
		want int64 // MiB
	}{
		{"equal servers are filled", cellOf(80, 80, 80, 80), 2, 1, 320},
		{"the smallest of k+m servers decides", cellOf(80, 80, 160), 2, 1, 240},
		{"a large server takes one shard of each segment", cellOf(80, 80, 80, 800), 2, 1, 360},
		{"small zones are used up first", cellOf(80, 80, 80, 80).in("a/r/1", "b/r/2", "c/r/3", "c/r/4"), 2, 1, 240},
		{"a host gets at most m shards", cellOf(80, 80, 80, 80, 80, 80).in("z/r/a", "z/r/a", "z/r/b", "z/r/b", "z/r/b", "z/r/b"), 2, 2, 480},
		{"too few servers narrow segments", cellOf(80, 80), 2, 1, 160},
		{"m servers take nothing", cellOf(80, 80), 2, 2, 0},
		{"no devices take nothing", Cell{}, 2, 2, 0},
		{"the devices of a single server stand for servers", single, 2, 1, 240},
		{"a promise is kept free", cellOf(80, 80, 160).promising(2, 1, 60), 2, 1, 180},
		{"narrow data leaves a wide promise its small servers", cellOf(80, 80, 160).promising(2, 1, 60), 1, 1, 240},
		{"a promise that does not fit", cellOf(10, 10, 160).promising(2, 1, 60), 2, 1, -30},
	} {
		got := c.cell.Room(layout.Geometry{K: c.k, M: c.m})
		if diff := got - c.want*mib; diff < -mib/2 || diff > mib/2 {
			t.Errorf("%s: the room is %.1f MiB, want %d", c.name, float64(got)/mib, c.want)
		}
	}
}

func TestFitsNeedsTheFullWidth(t *testing.T) {
	load := Load{layout.Geometry{K: 2, M: 1}, 30 * mib}
	if cellOf(80, 80).Fits(load) {
		t.Error("a 2+1 load fits on two servers")
	}
	if !cellOf(10, 10, 10).Fits(load) || cellOf(10, 10, 10).promising(2, 1, 1).Fits(load) {
		t.Error("30 MiB must fit three servers of 10 MiB exactly")
	}
}

func TestReclaimedSpaceRepaysTheReserveFirst(t *testing.T) {
	c := cellOf(80, 80)
	for i := range c.Devices {
		c.Devices[i].Used, c.Devices[i].Free = 78*mib, -2*mib
	}
	g := layout.Geometry{K: 1, M: 1}
	if got := c.Reclaimed(10 * mib).Room(g); got < 6*mib-layout.BlockSize || got > 6*mib {
		t.Errorf("the room is %d bytes, want 6 MiB", got)
	}
	if got := c.Room(g); got != 0 {
		t.Errorf("Reclaimed changed the cell: its room is %d bytes", got)
	}
}
