package inprocess

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
	"strake/proto/pb"
)

// rack is a cell of three servers and a volume at 2+1, so that the first server, which has
// the disks a and b, holds a shard of each segment and no other can take it.
type rack struct {
	*Cell
	t     *testing.T
	admin *client.Cell
	a, b  *faultfs.Fault
	want  []byte
}

func newDisk() *faultfs.Fault { return faultfs.NewFault(memfs.New(memfs.Options{})) }

// newRack gives one with shards on both disks.
func newRack(t *testing.T, rebuildAfter time.Duration) *rack {
	timing := quick()
	timing.RebuildAfter = rebuildAfter
	r := &rack{Cell: start(t, Options{Chunkds: 3, Timing: timing}), t: t, b: newDisk()}
	r.admin, r.a = r.Dial(), faultfs.NewFault(r.Chunkds[0].Disk)
	t.Cleanup(r.Chunkds[0].Kill) // a disk that failed does not close
	create(t, r.admin, "v", 64*mib, 2, 1)
	r.grow()
	r.restart(r.a, r.b)
	for r.shardsOn(1) == 0 {
		r.grow()
	}
	r.Eventually("a heartbeat told of b", func() error {
		if r.devices()[1].UsedBytes == 0 {
			return fmt.Errorf("%+v", r.devices())
		}
		return nil
	})
	return r
}

// grow adds a finalized segment.
func (r *rack) grow() {
	v := open(r.t, r.admin, "v", client.OpenOptions{Write: true})
	r.add(v)
	closed(r.t, v)
	finalized(r.t, r.Cell, "v")
}

func (r *rack) add(v *client.Volume) {
	more := pattern(uint64(len(r.want)), 32<<10)
	write(r.t, v, more, int64(len(r.want)))
	flush(r.t, v)
	r.want = append(r.want, more...)
}

func (r *rack) restart(disks ...vfs.FS) {
	r.t.Helper()
	s := r.Chunkds[0]
	_ = s.stop() // a disk may have failed
	s.Disks = disks
	if err := s.start(); err != nil {
		r.t.Fatal(err)
	}
}

// devices are the first server's, oldest first.
func (r *rack) devices() []client.DeviceInfo {
	servers, err := r.admin.Servers(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	own := slices.IndexFunc(servers, func(s client.ServerInfo) bool { return s.ID == uint64(r.Chunkds[0].ID()) })
	return slices.SortedFunc(slices.Values(servers[own].Devices), func(a, b client.DeviceInfo) int { return int(a.ID) - int(b.ID) })
}

func (r *rack) shardsOn(device int) (n int) {
	id := r.devices()[device].ID
	for _, seg := range segments(r.t, r.Cell, "v") {
		if slices.ContainsFunc(seg.Placements, func(p *pb.Placement) bool { return p.Device == id }) {
			n++
		}
	}
	return n
}

func (r *rack) change(device int, how client.DeviceChange) {
	r.t.Helper()
	if err := r.admin.ChangeDevice(r.t.Context(), r.devices()[device].ID, how); err != nil {
		r.t.Fatal(err)
	}
}

// are waits for the devices' states; of one that is dead also until its shards have left.
func (r *rack) are(want string) {
	r.t.Helper()
	r.Eventually("the devices are "+want, func() error {
		var got []string
		for i, d := range r.devices() {
			if got = append(got, d.State); d.State == "dead" && r.shardsOn(i) > 0 {
				return fmt.Errorf("device %d has shards", d.ID)
			}
		}
		if strings.Join(got, " ") != want {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

func (r *rack) read() {
	holds(r.t, open(r.t, r.Dial(), "v", client.OpenOptions{}), r.want, 0)
}

// whole: the cell is healthy, and all can be read when that needs the first server.
func (r *rack) whole() {
	r.t.Helper()
	r.grow()
	healthy(r.t, r.Cell, r.admin)
	r.Chunkds[1].Kill()
	r.read()
}

func healthy(t *testing.T, c *Cell, cell *client.Cell) {
	t.Helper()
	c.Eventually("the cell is healthy", func() error {
		s, err := cell.Status(t.Context())
		if err == nil && len(s.Problems) > 0 {
			err = fmt.Errorf("%q", s.Problems)
		}
		return err
	})
}

func TestADeviceThatWasLeftOutComesBackInAnyOrderWithItsShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRack(t, time.Hour)
		had := r.shardsOn(0)
		r.restart(r.b)
		r.read()
		ask(t, r.Cell, func(ctx context.Context, m pb.MetaClient) error { // as readers do, in their own time
			seg := segments(t, r.Cell, "v")[0]
			shard := &pb.ShardRef{Segment: seg.Id, Generation: 1, Device: r.devices()[0].ID}
			shard.Shard = uint32(slices.IndexFunc(seg.Placements, func(p *pb.Placement) bool { return p.Device == shard.Device }))
			_, err := m.ReportShards(ctx, &pb.ReportShardsRequest{Reports: []*pb.ShardReport{{Shard: shard, Kind: uint32(errs.NotHere)}}})
			return err
		})
		r.grow()
		r.are("down up")
		r.restart(r.b, r.a)
		r.are("up up")
		if has := r.shardsOn(0); has != had {
			t.Errorf("it has %d shards, and had %d", has, had)
		}
		r.whole()
	})
}

func TestADeviceThatIsBrokenAtTheStartIsReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRack(t, time.Hour)
		r.a.Cut()
		r.restart(r.a, r.b)
		r.are("down up")
		r.change(0, client.RemoveDevices)
		r.restart(newDisk(), r.b)
		r.are("dead up up")
		r.whole()
	})
}

func TestADeviceThatWasGivenUpComesBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRack(t, 200*time.Millisecond)
		r.restart(r.b)
		r.are("dead up")
		r.restart(r.a, r.b)
		r.are("up up")
		r.whole()
	})
}

func TestADeviceThatFailsUnderAWriterLeavesItsShardsToTheOther(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRack(t, 200*time.Millisecond)
		v := open(t, r.admin, "v", client.OpenOptions{Write: true})
		before := r.shardsOn(0)
		r.add(v)
		device, disk, states := 0, r.a, "dead up"
		if r.shardsOn(0) == before {
			device, disk, states = 1, r.b, "up dead"
		}
		disk.Cut()
		r.add(v)
		closed(t, v)
		r.are(states)
		r.change(device, client.RemoveDevices)
		r.whole()
	})
}

func TestADeviceIsDrainedIntoTheOtherAndTakenOut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRack(t, time.Hour)
		r.change(0, client.DrainDevices)
		r.are("drained up")
		r.change(0, client.RemoveDevices)
		r.restart(r.a, r.b)
		r.are("dead up")
		r.restart(r.b)
		r.whole()
	})
}
