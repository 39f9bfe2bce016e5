package worker

import (
	"os"
	"slices"
	"testing"

	"strake/ctl/bench/cases"
)

// TestCeilingKeepsAsManyBytesInFlightAsItsCase checks the ceiling of every healthy case.
func TestCeilingKeepsAsManyBytesInFlightAsItsCase(t *testing.T) {
	for _, c := range cases.Healthy() {
		shape := CeilingOf(c, 1)
		inFlight := 0
		for _, w := range shape.Windows {
			inFlight += w * shape.Message
		}
		size := c.Block
		if c.Smallest > 0 {
			size = (c.Block + c.Smallest) / 2
		}
		if want := int(size) * c.Depth * max(1, c.Clients); inFlight > want || inFlight < want-shape.Message {
			t.Errorf("%s: %d bytes under way, the case has %d", c.Name, inFlight, want)
		}
		if len(shape.Windows) > ceilingConns || slices.Min(shape.Windows) < 1 || shape.Write != c.Write {
			t.Errorf("%s: %+v", c.Name, shape)
		}
	}
	if got := CeilingOf(cases.Case{Block: 4 * cases.KiB, Depth: 32}, 1).Windows; !slices.Equal(got, []int{6, 6, 5, 5, 5, 5}) {
		t.Errorf("32 messages over six connections: %v", got)
	}
}

// TestCeilingCountsTransferredBytes runs briefly in both directions.
func TestCeilingCountsTransferredBytes(t *testing.T) {
	for _, c := range []cases.Case{{Block: 4 * cases.KiB, Depth: 3}, {Block: 4 * cases.MiB, Depth: 4}, {Block: 64 * cases.KiB, Depth: 8, Write: true}} {
		shape := CeilingOf(c, 1)
		p, err := ServePeer(t.Context(), shape)
		if err != nil {
			t.Fatal(err)
		}
		got, err := exchange(t.Context(), shape, p.Address(), 0.02)
		p.Close()
		if err != nil {
			t.Fatal(err)
		}
		if got.Ops < int64(len(shape.Windows)) || got.Bytes != got.Ops*int64(shape.Message) {
			t.Errorf("%+v: %d messages, %d bytes", shape, got.Ops, got.Bytes)
		}
	}
}

func TestComputeCeilingsRun(t *testing.T) {
	for _, name := range cases.ComputeCeilings() {
		got, err := compute(name, 4, 2, 0.001)
		if err != nil || got.Bytes < cases.MiB {
			t.Errorf("%s: %+v %v", name, got, err)
		}
	}
	dir := t.TempDir()
	if got, err := writeDisk(t.Context(), dir, 4, 2, 0.02); err != nil || got.Bytes < cases.MiB {
		t.Errorf("%s: %+v %v", cases.DiskWrite, got, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("%s leaves %v behind: %v", cases.DiskWrite, left, err)
	}
	if _, err := compute("prophecy", 4, 2, 0.001); err == nil {
		t.Error("an unknown ceiling runs")
	}
}
