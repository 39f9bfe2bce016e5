package inprocess

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/proto/pb"
)

// TestAVictimThatCannotBeReadDoesNotEndTheCleaning lets every copy of a block of one
// segment rot, one that is live: no decoding brings it back. The other segments are
// cleaned all the same, here and when nothing but the spoilt one is left.
func TestAVictimThatCannotBeReadDoesNotEndTheCleaning(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const part = 4 * mib
		c := start(t, Options{Chunkds: 3, Client: unattended})
		cell, v := volume(t, c, 4*part, 2, 1)
		model := pattern(1, 4*part)
		for i := range int64(4) {
			write(t, v, model[i*part:][:part], i*part)
			closed(t, v)
			v = open(t, cell, "v", writing)
		}
		for i := range int64(4 * part / block / 2) { // every second block
			copy(model[2*i*block:], pattern(uint64(i+2), block))
			v.WriteAsync(model[2*i*block:][:block], 2*i*block)
		}
		closed(t, v)
		second := slices.DeleteFunc(finalized(t, c, "v"), (*pb.Segment).GetMap)[1]
		for shard := range second.Placements { // the second row, the odd block of every unit, and a shard's parity
			s, path := placed(c, second, shard)
			if err := s.Disk.FlipBit(path, block+100, 3); err != nil {
				t.Fatal(err)
			}
		}
		before := storedOf(t, cell)
		v = open(t, cell, "v", writing)
		report, err := v.Clean(t.Context())
		if err != nil || report.Unreadable != 1 || report.Segments < 3 {
			t.Errorf("%+v %v", report, err)
		}
		again, err := v.Clean(t.Context())
		if err != nil || again.Unreadable != 0 || again.Moved > 0 {
			t.Errorf("the second cleaning tries it at once: %+v %v", again, err)
		}
		for i := range int64(4) {
			if i != 1 {
				holds(t, v, model[i*part:][:part], i*part)
			}
		}
		closed(t, v)
		c.Eventually("the space of the others comes back", func() error {
			if n := storedOf(t, cell); n > 4*part*3/2+part*3/2+mib {
				return fmt.Errorf("%d MiB are stored, %d were", n/mib, before/mib)
			}
			return nil
		})
		if log := c.log.String(); !strings.Contains(log, "segment not cleaned") {
			t.Error("nobody says so")
		}
	})
}

// shardsOn lists the names of a chunk server's shards' files.
func shardsOn(t *testing.T, s *Chunkd) []string {
	t.Helper()
	names, err := s.Disk.List("shards")
	if err != nil {
		t.Fatal(err)
	}
	return names
}
