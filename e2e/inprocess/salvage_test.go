package inprocess

import (
	"fmt"
	"strings"
	"testing"

	"strake/client"
)

// rotten is a volume at 2+1 of whose first stripe each shard has a wrong bit in a row.
func rotten(t *testing.T, rows ...int64) (*Cell, *client.Cell, []byte) {
	c := start(t, Options{Chunkds: 3})
	cell, v := volume(t, c, mib, 2, 1)
	want := pattern(1, mib)
	write(t, v, want, 0)
	closed(t, v)
	seg := finalized(t, c, "v")[0]
	for shard, row := range rows {
		s, path := placed(c, seg, shard)
		if err := s.Disk.FlipBit(path, row*4096, 3); err != nil {
			t.Fatal(err)
		}
	}
	scrubbed(t, c, cell, false)
	return c, cell, want
}

func TestRotInMoreThanMShardsIsRepairedRowByRow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, want := rotten(t, 0, 1, 2)
		c.Eventually("all are repaired", func() error {
			r, err := cell.Rebuild(t.Context())
			if err == nil && (r.RepairedShards < 3 || r.LostShards != 0) {
				err = fmt.Errorf("%+v", r)
			}
			return err
		})
		v := open(t, cell, "v", client.OpenOptions{})
		holds(t, v, want, 0)
		if s := v.Stats(); s.DegradedReads > s.HedgedReads { // a server that is late is read around too
			t.Errorf("%d reads were degraded, %d hedged", s.DegradedReads, s.HedgedReads)
		}
	})
}

func TestARepairThatCannotSucceedHarmsNoOtherRow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, want := rotten(t, 0, 0, 2)
		c.Eventually("repairs have failed in place and beside it", func() error {
			r, err := cell.Rebuild(t.Context())
			if err == nil && (r.Failed < 3 || !strings.Contains(r.LastError, "in row 0")) {
				err = fmt.Errorf("%+v", r)
			}
			return err
		})
		holds(t, open(t, cell, "v", client.OpenOptions{}), want[4096:16<<10], 4096)
	})
}
