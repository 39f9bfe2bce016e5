package scale

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/server"
	"strake/meta/state"
)

// cell is what lasts through all phases.
type cell struct {
	size
	t       *testing.T
	report  *report
	machine *server.Machine
	events  func(time.Time, []state.Event) // the machine's listener; nil without a leader
	writers []*writer
	used    []uint64 // bytes, by device id
}

// writer is a client that holds the lease of one volume.
type writer struct {
	session layout.SessionID
	volume  layout.VolumeID
	epoch   layout.Epoch
	seq     layout.Seq
	rnd     *rand.Rand
}

func newCell(t *testing.T, s size, r *report) *cell {
	c := &cell{size: s, t: t, report: r, used: make([]uint64, s.devices()+1)}
	c.machine = server.NewMachine(func(at time.Time, events []state.Event) {
		if c.events != nil {
			c.events(at, events)
		}
	})
	return c
}

// applier applies a command that must succeed.
type applier func(state.Command) state.Result

// fill registers the servers and clients, places all segments, and returns the path of a
// snapshot. It applies commands directly and in batches, which is many times faster than
// the leader.
func (c *cell) fill() string {
	before, st, index := liveHeap(), state.New(), uint64(0)
	apply := func(cmd state.Command) state.Result {
		index++
		r := st.Apply(index, cmd)
		must(c.t, r.Err)
		return r
	}
	c.populate(apply)
	c.report.progress("servers and clients are registered")
	empty := liveHeap()
	// Beyond half of their size, devices are evened out even if that takes new copysets.
	placer, copysets := newPlacer(st.View()), map[uint64]bool{}
	c.place(apply, placer, c.segments/2, copysets)
	c.report.compare("copysets at half the fill", c.model().Copysets(), float64(len(copysets)), 1.25)
	c.place(apply, placer, c.segments-c.segments/2, copysets)
	c.report.note("copysets", "%d", len(copysets))
	heap := liveHeap()
	c.report.progress("the cell is filled")

	c.checkFill()
	perSegment := float64(heap-empty) / float64(c.segments)
	atTarget := float64(empty-before) + perSegment*(4<<20)
	c.report.check("metadata at 4 Mi segments", "at most 1.5 GiB", atTarget <= 1.5*(1<<30), "%.2f GiB, %.0f bytes a segment", atTarget/(1<<30), perSegment)
	c.report.compare("metadata", c.model().MetadataBytes(), float64(heap-empty), 1.25)

	f, err := os.Create(filepath.Join(c.t.TempDir(), "snapshot"))
	must(c.t, err)
	defer f.Close()
	_, err = st.Snapshot().WriteTo(f)
	must(c.t, err)
	return f.Name()
}

func newPlacer(view *state.View) *placement.Placer {
	return placement.New(placement.Of(view, func(layout.ServerID) bool { return true }, nil))
}

func uuid(kind byte, n int) (u layout.UUID) {
	u[0] = kind
	binary.BigEndian.PutUint32(u[1:], uint32(n))
	return u
}

func controlAddress(id layout.ServerID) string { return fmt.Sprintf("chunkd-%d.example:7402", id) }

// populate forms the cell. Servers and devices get their ids in order, from 1.
func (c *cell) populate(apply applier) {
	rnd := rand.New(rand.NewPCG(1, 1))
	id := func() state.CommandID { return state.CommandID(rnd.Uint64()) }
	apply(state.FormCell{Cell: 1, ShardLength: shardLength})
	for s := range c.servers {
		apply(c.registration(layout.ServerID(s + 1)))
	}
	for i := range c.clients {
		w := &writer{rnd: rand.New(rand.NewPCG(2, uint64(i)))}
		w.session = apply(state.OpenSession{ID: id(), Owner: fmt.Sprintf("gpu-%d", i)}).Session
		w.volume = apply(state.CreateVolume{ID: id(), Name: volumeName(i), SizeBytes: 4 << 40, Geometry: geometry, Overcommit: true}).Volume
		w.epoch = apply(state.AcquireLease{ID: id(), Session: w.session, Volume: state.VolumeRef{ID: w.volume}}).Epoch
		c.writers = append(c.writers, w)
	}
	const plenty = 1 << 40 // bytes per second
	for _, class := range state.New().View().Classes()[:2] {
		class.LimitBytes = plenty / 2
		apply(state.SetClass{ID: id(), Class: class})
	}
	for i := range *flagTenants {
		apply(state.Reserve{ID: id(), CapacityBytes: plenty, Reservation: state.Reservation{
			Job: tenantName(i) + "/job", Tenant: tenantName(i), Class: layout.ClassTraining, Bytes: 10 << 30, TTLNs: int64(24 * time.Hour)}})
	}
}

func (c *cell) registration(id layout.ServerID) state.RegisterServer {
	s := int(id)
	cmd := state.RegisterServer{UUID: uuid(1, s), DataAddress: fmt.Sprintf("chunkd-%d.example:7401", s),
		ControlAddress: controlAddress(id), Domain: fmt.Sprintf("zone/rack-%d/host-%d", s%racks, s)}
	for d := range devicesPerServer {
		cmd.Devices = append(cmd.Devices, state.DeviceReport{UUID: uuid(2, s*devicesPerServer+d), Path: devicePath(d), Total: c.deviceBytes(), Incarnation: 1})
	}
	return cmd
}

func volumeName(i int) string { return fmt.Sprintf("volume-%d", i) }
func devicePath(d int) string { return fmt.Sprintf("/var/lib/strake/nvme%d", d) }
func tenantName(i int) string { return fmt.Sprintf("tenant-%d", i) }

// place takes segments to their final state, and adds their sets of devices to copysets.
func (c *cell) place(apply applier, placer *placement.Placer, segments int, copysets map[uint64]bool) {
	const batch = 32
	for done, turn := 0, 0; done < segments; turn++ {
		w := c.writers[turn%len(c.writers)]
		cmd, err := w.allocation(placer, min(batch, segments-done))
		must(c.t, err)
		for _, p := range cmd.Placed {
			var key uint64
			for _, d := range p.Devices {
				c.used[d] += shardLength
				key += rand.NewPCG(uint64(d), 0).Uint64() // a hash that ignores the order
			}
			copysets[key] = true
		}
		ids := apply(cmd).Segments
		apply(state.OpenSegments{Segments: ids})
		apply(w.sealing(ids))
		apply(state.MarkFinalized{Segments: ids})
		done += len(ids)
	}
}

// allocation places segments.
func (w *writer) allocation(placer *placement.Placer, n int) (state.AllocateSegments, error) {
	cmd := state.AllocateSegments{ID: state.CommandID(w.rnd.Uint64()), Session: w.session, Volume: w.volume, Epoch: w.epoch, Count: uint32(n)}
	for range n {
		devices, g, err := placer.Place(placement.Request{Geometry: geometry, ShardLength: shardLength}, w.rnd)
		if err != nil {
			return cmd, err
		}
		cmd.Placed = append(cmd.Placed, state.PlacedSegment{Geometry: g, ShardLength: shardLength, Devices: devices})
	}
	return cmd, nil
}

// sealing seals full segments. Every second one also holds small writes, so each of its data
// shards has a list of stripes of its own, which doubles the size of the record.
func (w *writer) sealing(ids []layout.SegmentID) state.SealSegments {
	const stripes = 2000
	cmd := state.SealSegments{Volume: w.volume, Epoch: w.epoch}
	for _, id := range ids {
		whole := state.ShardSeal{Count: stripes, Length: shardLength}
		binary.LittleEndian.PutUint64(whole.Digest[:], w.rnd.Uint64())
		seal := state.Seal{Segment: id, First: w.seq + 1, Last: w.seq + stripes, Count: stripes, Shards: slices.Repeat([]state.ShardSeal{whole}, geometry.Shards())}
		for i := range int(geometry.K) * int(id%2) {
			seal.Shards[i].Count -= 100
			seal.Shards[i].Digest[8] = byte(1 + i)
		}
		w.seq += stripes
		cmd.Seals = append(cmd.Seals, seal)
	}
	return cmd
}

// checkFill compares the fullest and the emptiest device with the mean.
func (c *cell) checkFill() {
	mean := c.storedBytes() / float64(c.devices())
	over, under := float64(slices.Max(c.used[1:]))/mean-1, 1-float64(slices.Min(c.used[1:]))/mean
	limit := math.Max(0.03, 12*shardLength/mean) // a small cell has few shards on a device
	c.report.check("fill deviation", fmt.Sprintf("at most %.0f%%", 100*limit), max(over, under) <= limit, "+%.2f%% to -%.2f%% of the mean", 100*over, 100*under)
}

// restart loads a snapshot into the cell's machine.
func (c *cell) restart(path string) {
	f, err := os.Open(path)
	must(c.t, err)
	defer os.Remove(path)
	defer f.Close()
	info, err := f.Stat()
	must(c.t, err)
	liveHeap() // the filled state is garbage now
	began := processCPU()
	must(c.t, c.machine.Restore(bufio.NewReader(f)))
	c.report.note("restart from a snapshot", "%.1f s of CPU for %s", (processCPU() - began).Seconds(), layout.SizeText(uint64(info.Size())))
	c.report.progress("the snapshot is loaded")
}
