package capacity

import (
	"fmt"
	"testing"

	"strake/internal/layout"
)

func datacenter(servers int) Cell {
	return Cell{Servers: servers, Devices: 1, ReadRate: 6e9, WriteRate: 3e9, LinkRate: 12.5e9, Geometry: layout.Geometry{K: 4, M: 2}}
}

// The figures are from `make bench-scale`, which is too large for a test.
func TestStreamsMatchTheRigsLargeCases(t *testing.T) {
	for servers, rig := range map[int]struct{ read, write, sameFile float64 }{24: {49e9, 25e9, 119e9}, 96: {49e9, 28e9, 284e9}} {
		s := datacenter(servers).Streams(Nodes{16, 50e9})
		near(t, fmt.Sprint("a reader of ", servers), s.OneReader.Rate, rig.read, 0.1)
		near(t, fmt.Sprint("a writer to ", servers), s.OneWriter.Rate, rig.write, 0.1)
		near(t, fmt.Sprint("the same file on ", servers), s.SameFile.Rate, rig.sameFile, 0.15)
	}
	near(t, "a file each on 24", datacenter(24).Streams(Nodes{16, 50e9}).OwnFiles.Rate, 127e9, 0.1)
}

func TestStreamsStayWithinTheHardwareAndGrowWithTheCell(t *testing.T) {
	var before Streams
	for servers := 6; servers <= 1000; servers++ {
		c := datacenter(servers)
		s := c.Streams(Nodes{1000, 50e9})
		ordered := s.OneReader.Rate <= s.SameFile.Rate && s.SameFile.Rate <= s.OwnFiles.Rate
		possible := s.OwnFiles.Rate <= c.Read().Rate && s.OneWriter.Rate <= c.Write().Rate && s.SameFile.Rate <= 16*4*c.ReadRate
		grown := s.OneWriter.Rate >= before.OneWriter.Rate && s.SameFile.Rate >= before.SameFile.Rate && s.OwnFiles.Rate > before.OwnFiles.Rate
		if !ordered || !possible || !grown {
			t.Fatalf("%d servers give %+v, and one fewer %+v", servers, s, before)
		}
		before = s
	}
}
