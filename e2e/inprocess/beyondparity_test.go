package inprocess

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/proto/pb"
)

// damageable is a cell with one finalized segment of volume v, at 2+1.
func damageable(t *testing.T, servers int) (*Cell, *client.Cell, *pb.Segment, []byte) {
	timing := quick()
	timing.RebuildAfter, timing.CleanAfter = time.Millisecond, 100*time.Millisecond
	c := start(t, Options{Chunkds: servers, Timing: timing, SweepEvery: 200 * time.Millisecond})
	cell, v := volume(t, c, mib, 2, 1)
	want := pattern(1, mib)
	write(t, v, want, 0)
	closed(t, v)
	return c, cell, finalized(t, c, "v")[0], want
}

// flipFirstRow damages the first block of some shards.
func flipFirstRow(t *testing.T, c *Cell, seg *pb.Segment, shards ...int) {
	for _, shard := range shards {
		s, path := placed(c, seg, shard)
		if err := s.Disk.FlipBit(path, 100, 3); err != nil {
			t.Fatal(err)
		}
	}
}

// problems waits until the status has a problem with some text, or with "" none at all.
func problems(t *testing.T, c *Cell, cell *client.Cell, text string) {
	t.Helper()
	c.Eventually(fmt.Sprintf("the status says %q", text), func() error {
		s, err := cell.Status(t.Context())
		if got := strings.Join(s.Problems, "\n"); err == nil && (!strings.Contains(got, text) || text == "" && got != "") {
			err = fmt.Errorf("it says %q", got)
		}
		return err
	})
}

func TestARowBeyondParityBlocksNoRebuildAndIsHealedByTheOldShard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, seg, want := damageable(t, 4)
		dead, _ := placed(c, seg, 0)
		next, _ := placed(c, seg, 1)
		flipFirstRow(t, c, seg, 2)
		dead.Kill()
		c.Eventually("shard 0 has a new place", func() error {
			if p := segments(t, c, "v")[0].Placements[0]; p.Generation == 1 {
				return fmt.Errorf("it is at %v", p)
			}
			return nil
		})
		problems(t, c, cell, "lost more shards than parity covers, in volume v")

		next.Kill()
		s, err := cell.Salvage(t.Context(), "v", "")
		if err != nil {
			t.Fatal(err)
		}
		lost, err := s.Read(t.Context(), make([]byte, mib), 0)
		if s.Close(); err != nil || len(lost) != 2 || lost[0].Bytes+lost[1].Bytes != 2*4096 {
			t.Fatalf("with a second server gone, %v cannot be read (%v); want the two blocks of one row", lost, err)
		}
		salvages(t, cell, append([]byte(nil), want...))

		next.Restart()
		dead.Restart()
		problems(t, c, cell, "")
		holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
	})
}

func TestARowBeyondParityBlocksNoDrain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, seg, _ := damageable(t, 4)
		flipFirstRow(t, c, seg, 0, 2)
		if err := cell.ChangeDevice(t.Context(), seg.Placements[0].Device, client.DrainDevices); err != nil {
			t.Fatal(err)
		}
		c.Eventually("shard 0 has left its device", func() error {
			if p := segments(t, c, "v")[0].Placements[0]; p.Device == seg.Placements[0].Device {
				return fmt.Errorf("it is at %v", p)
			}
			return nil
		})
	})
}

func TestAVolumeWhoseLostBlocksWereOverwrittenIsNoLongerLost(t *testing.T) {
	t.Parallel()
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, cell, seg, want := damageable(t, 3)
				if snapshot {
					if _, err := cell.CreateSnapshots(t.Context(), "v@old"); err != nil {
						t.Fatal(err)
					}
				}
				flipFirstRow(t, c, seg, 0, 2)
				scrubbed(t, c, cell, false)
				problems(t, c, cell, "in volume v\n")
				s, err := cell.Salvage(t.Context(), "v", "")
				if err != nil {
					t.Fatal(err)
				}
				lost, err := s.Read(t.Context(), make([]byte, mib), 0)
				if s.Close(); err != nil || len(lost) != 1 {
					t.Fatalf("%v cannot be read (%v), want one block", lost, err)
				}
				v := open(t, cell, "v", client.OpenOptions{Write: true})
				write(t, v, want[lost[0].Offset:][:lost[0].Bytes], lost[0].Offset)
				closed(t, v)
				if snapshot {
					problems(t, c, cell, "in volume v@old\n")
				} else {
					problems(t, c, cell, "")
				}
				if info, err := cell.Volume(t.Context(), "v"); err != nil || info.Lost != "" || info.State == "lost" {
					t.Errorf("the volume is %s: %q, %v", info.State, info.Lost, err)
				}
				holds(t, open(t, cell, "v", client.OpenOptions{}), want, 0)
			})
		})
	}
}

func TestWrongParityStaysInTheStatusUntilItsVolumeIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, seg, _ := damageable(t, 3)
		dispute(t, c, seg)
		if err := c.Metas[0].Stop(); err != nil {
			t.Fatal(err)
		}
		c.Metas[0].Start()
		problems(t, c, cell, "parity that disagrees with the data in 1 segment, in volume v\n")
		problems(t, c, cell, "keep the original")
		if err := cell.RemoveVolume(t.Context(), "v", true); err != nil {
			t.Fatal(err)
		}
		problems(t, c, cell, "")
	})
}

func TestScrubFindingsSurviveAPowerCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell, seg, _ := damageable(t, 3)
		flipFirstRow(t, c, seg, 2)
		scrubbed(t, c, cell, false)
		problems(t, c, cell, "")
		s, _ := placed(c, seg, 2)
		s.CutPower()
		s.Restart()
		c.Eventually("the finding is listed", func() error {
			list, err := cell.Scrub(t.Context(), false, false)
			for _, d := range list {
				if d.Found == 1 && len(d.Findings) == 1 && d.Findings[0].Outcome == "repaired" {
					return nil
				}
			}
			return fmt.Errorf("%+v, %v", list, err)
		})
	})
}
