package meta

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/proto/pb"
)

// finalized gives a segment of a writer's that is sealed and finalized.
func (w *writer) finalized() *pb.Segment {
	w.c.t.Helper()
	seg := must(w.c, pb.MetaClient.AllocateSegments, w.request(1)).Segments[0]
	must(w.c, pb.MetaClient.SealSegments, &pb.SealSegmentsRequest{
		Command: w.command(), Volume: w.volume, Epoch: w.epoch, Seals: []*pb.Seal{seal(seg, 1, 3, 3)},
	})
	eventually(w.c.t, "the segment is finalized", func() bool {
		seg = must(w.c, pb.MetaClient.GetSegments, &pb.GetSegmentsRequest{Ids: []uint64{seg.Id}}).Segments[0]
		return seg.Finalized
	})
	return seg
}

// change asks for a change of a server's devices.
func (f *fakeChunk) change(command uint64, what pb.ChangeDevicesRequest_Change) error {
	return f.changeAt(false, command, what)
}

func (f *fakeChunk) changeAt(risk bool, command uint64, what pb.ChangeDevicesRequest_Change) error {
	_, err := call(f.c, pb.MetaClient.ChangeDevices, &pb.ChangeDevicesRequest{Command: command, Server: f.id, Change: what, AtRisk: risk})
	return err
}

// TestNoDeviceIsGivenUpThatDataNeeds, without a word for the risk: because nothing would
// be left to lose, or because there is no other place.
func TestNoDeviceIsGivenUpThatDataNeeds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, one := range []struct {
			servers int
			m       uint32
			says    string
		}{{4, 1, "would have no redundancy"}, {3, 2, "2 servers would be left"}} {
			_, c, servers := chunks(t, one.servers)
			w := write(c, "a", 1, one.m)
			w.keep()
			seg := w.finalized()
			holder := servers[slices.IndexFunc(servers, func(f *fakeChunk) bool { return f.device == seg.Placements[0].Device })]
			err := holder.change(1, pb.ChangeDevicesRequest_REMOVE)
			if errs.KindOf(err) != errs.Conflict || !strings.Contains(err.Error(), one.says) || !strings.Contains(err.Error(), "volume a") {
				t.Errorf("1+%d on %d servers: got %v, want a conflict that names volume a: %s", one.m, one.servers, err, one.says)
			}
			if err := holder.changeAt(true, 2, pb.ChangeDevicesRequest_REMOVE); err != nil {
				t.Errorf("1+%d on %d servers, at risk: %v", one.m, one.servers, err)
			}
		}
	})
}

// TestDevicesGivenUpTogetherAreJudgedTogether: each could be given up alone, two can't.
func TestDevicesGivenUpTogetherAreJudgedTogether(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 3)
		w := write(c, "a", 2, 1)
		w.keep()
		w.finalized()
		var wait sync.WaitGroup
		results := make([]error, len(servers))
		for i, f := range servers {
			wait.Go(func() { results[i] = f.changeAt(true, uint64(i+1), pb.ChangeDevicesRequest_REMOVE) })
		}
		wait.Wait()
		done := 0
		for i, err := range results {
			if err == nil {
				done++
			} else if errs.KindOf(err) != errs.Conflict || !strings.Contains(err.Error(), "volume a") {
				t.Errorf("server %d: got %v, want a conflict that names volume a", servers[i].id, err)
			}
		}
		if done != 1 {
			t.Fatalf("%d of 3 devices under a segment of 2+1 were given up, want 1", done)
		}
		for i, f := range servers {
			if err := f.changeAt(true, uint64(i+10), pb.ChangeDevicesRequest_REMOVE); (err == nil) != (results[i] == nil) {
				t.Errorf("server %d, asked again: got %v, before %v", f.id, err, results[i])
			}
		}
	})
}

// TestADrainCountsWhatOthersStillHaveToMove: what one drain moves takes the room
// that the next would need.
func TestADrainCountsWhatOthersStillHaveToMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := api(t, cell(t, 1)[0])
		var servers []*fakeChunk
		for i := range 4 {
			f := newChunk(t, c, byte(i+1))
			f.total, f.used = 1<<30, 600<<20
			f.register()
			if _, err := f.heartbeat(); err != nil {
				t.Fatal(err)
			}
			f.beat()
			t.Cleanup(f.silence)
			servers = append(servers, f)
		}
		if err := servers[0].change(1, pb.ChangeDevicesRequest_DRAIN); err != nil {
			t.Fatalf("the first drain, 600 MiB of 3 times some 400: %v", err)
		}
		if err := servers[1].change(2, pb.ChangeDevicesRequest_DRAIN); errs.KindOf(err) != errs.NoSpace {
			t.Fatalf("the second drain, 1,200 MiB in all to twice some 400: got %v, want no-space", err)
		}
		if err := servers[0].change(3, pb.ChangeDevicesRequest_UNDRAIN); err != nil {
			t.Fatal(err)
		}
		if err := servers[1].change(4, pb.ChangeDevicesRequest_DRAIN); err != nil {
			t.Fatalf("the second drain alone: %v", err)
		}
	})
}

func TestAServerIsDrainedOnceNoShardIsLeft(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 4)
		w := write(c, "a", 1, 1)
		w.keep()
		open := must(c, pb.MetaClient.AllocateSegments, w.request(1)).Segments[0]
		holds := func(f *fakeChunk) bool {
			return f.device == open.Placements[0].Device || f.device == open.Placements[1].Device
		}
		holder := servers[slices.IndexFunc(servers, holds)]
		empty := servers[slices.IndexFunc(servers, func(f *fakeChunk) bool { return !holds(f) })]
		for i, step := range []struct {
			server      *fakeChunk
			change      pb.ChangeDevicesRequest_Change
			state, note string
			advice      string // for its removal
		}{
			{holder, pb.ChangeDevicesRequest_DRAIN, "draining", "volume a", "wait until"},
			{empty, pb.ChangeDevicesRequest_DRAIN, "drained", "", "it is drained: stop it"},
			{empty, pb.ChangeDevicesRequest_UNDRAIN, "up", "", "drain it"},
		} {
			if err := step.server.change(uint64(i+1), step.change); err != nil {
				t.Fatal(err)
			}
			list := must(c, pb.MetaClient.ListServers, &pb.ListServersRequest{}).Servers
			got := list[slices.IndexFunc(list, func(s *pb.Server) bool { return s.Id == step.server.id })]
			if d := got.Devices[0]; d.State != step.state || got.Drained != (step.state == "drained") || !strings.Contains(d.Note, step.note) {
				t.Errorf("after %v: got %v, want %s %q", step.change, got, step.state, step.note)
			}
			_, err := call(c, pb.MetaClient.RemoveServer, &pb.RemoveServerRequest{Server: step.server.id})
			if hint := errs.HintOf(err); !strings.HasPrefix(hint, step.advice) {
				t.Errorf("the removal of a server that is %s: got %q, want %q", step.state, hint, step.advice)
			}
		}
	})
}

func TestOpenSegmentsAreSaidToHoldADrainUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 4)
		w := write(c, "a", 1, 1)
		w.keep()
		open := must(c, pb.MetaClient.AllocateSegments, w.request(1)).Segments[0]
		holder := servers[slices.IndexFunc(servers, func(f *fakeChunk) bool { return f.device == open.Placements[0].Device })]
		for i, change := range []pb.ChangeDevicesRequest_Change{pb.ChangeDevicesRequest_DRAIN, pb.ChangeDevicesRequest_UNDRAIN} {
			if err := holder.change(uint64(i+1), change); err != nil {
				t.Fatal(err)
			}
			got := must(c, pb.MetaClient.RebuildStatus, &pb.RebuildStatusRequest{}).HeldUpBy
			if strings.Contains(got, "open segments of volume a") != (change == pb.ChangeDevicesRequest_DRAIN) {
				t.Errorf("after %v: held up by %q", change, got)
			}
		}
	})
}

// TestAReplacedDeviceHoldsUpNoChangeOfItsServer, though the server lists it for ever.
func TestAReplacedDeviceHoldsUpNoChangeOfItsServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 2)
		f := servers[0]
		if err := f.change(1, pb.ChangeDevicesRequest_REMOVE); err != nil {
			t.Fatal(err)
		}
		if err := f.change(2, pb.ChangeDevicesRequest_DRAIN); errs.KindOf(err) != errs.Conflict || !strings.Contains(err.Error(), "all devices") {
			t.Errorf("a drain with no other device: got %v, want a conflict that says so", err)
		}
		f.silence()
		again := f.registration(f.life + 1)
		again.Devices[0].Uuid[0]++
		fresh := must(c, pb.MetaClient.RegisterServer, again).Devices[0].Id
		for i, change := range []pb.ChangeDevicesRequest_Change{pb.ChangeDevicesRequest_UNDRAIN, pb.ChangeDevicesRequest_DRAIN} {
			r, err := call(c, pb.MetaClient.ChangeDevices, &pb.ChangeDevicesRequest{Command: uint64(3 + i), Server: f.id, Change: change})
			if err != nil || !slices.Equal(r.Devices, []uint64{fresh}) {
				t.Errorf("%v: got %v, %v, want device %d", change, r, err, fresh)
			}
		}
		if got := must(c, pb.MetaClient.ListServers, &pb.ListServersRequest{}).Servers[0]; !got.Drained {
			t.Errorf("not drained: %v", got)
		}
		eventually(t, "the server is removed", func() bool {
			_, err := call(c, pb.MetaClient.RemoveServer, &pb.RemoveServerRequest{Server: f.id})
			return err == nil
		})
	})
}

// TestADrainNeedsNoRoomForADeviceWithoutShardsThatIsGone: its fill is the last that it told.
func TestADrainNeedsNoRoomForADeviceWithoutShardsThatIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 1)
		f := newChunk(t, c, 2)
		first, again := f.registration(1), f.registration(2)
		first.Devices[0].TotalBytes, first.Devices[0].UsedBytes = 4*servers[0].total, 2*servers[0].total
		again.Devices[0].Uuid[0]++
		must(c, pb.MetaClient.RegisterServer, first)
		f.id = must(c, pb.MetaClient.RegisterServer, again).Server
		if err := f.change(1, pb.ChangeDevicesRequest_DRAIN); err != nil {
			t.Error(err)
		}
	})
}

func TestEachRenewalNamesTheSegmentsToVacate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 3)
		w := write(c, "a", 1, 1)
		w.keep()
		open := must(c, pb.MetaClient.AllocateSegments, w.request(1)).Segments[0]
		holder := servers[slices.IndexFunc(servers, func(f *fakeChunk) bool { return f.device == open.Placements[0].Device })]
		for i, step := range []struct {
			change pb.ChangeDevicesRequest_Change
			want   []uint64
		}{
			{pb.ChangeDevicesRequest_DRAIN, []uint64{open.Id}},
			{pb.ChangeDevicesRequest_UNDRAIN, nil},
			{pb.ChangeDevicesRequest_REMOVE, []uint64{open.Id}},
		} {
			if err := holder.changeAt(true, uint64(i+1), step.change); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				if got := must(c, pb.MetaClient.KeepSession, &pb.KeepSessionRequest{Session: w.session, Release: version.Release}).Vacate; !slices.Equal(got, step.want) {
					t.Errorf("after %v: got %v, want %v", step.change, got, step.want)
				}
			}
		}
	})
}

// A writer notices a failed device only if it writes there, and an open segment is never rebuilt.
func TestAnOpenSegmentOnADeadDeviceIsVacated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n := newNode(t, addresses(t, 1)[0])
		n.cfg.RebuildAfter = time.Second
		c := api(t, n.start())
		holder := startChunk(t, c, 1)
		startChunk(t, c, 2)
		w := write(c, "a", 1, 1)
		open := must(c, pb.MetaClient.AllocateSegments, w.request(1)).Segments[0]
		holder.fail()
		eventually(t, "the writer is asked to seal its segment", func() bool {
			return slices.Contains(must(c, pb.MetaClient.KeepSession, &pb.KeepSessionRequest{Session: w.session, Release: version.Release}).Vacate, open.Id)
		})
	})
}

func TestARunningRebuildTurnsUrgentWithTheSecondLoss(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, servers := chunks(t, 3)
		w := write(c, "a", 1, 2)
		w.keep()
		seg := w.finalized()
		for shard, urgent := range []bool{false, true} {
			at := seg.Placements[shard]
			ref := &pb.ShardRef{Segment: seg.Id, Shard: uint32(shard), Generation: at.Generation, Device: at.Device}
			must(c, pb.MetaClient.ReportShards, &pb.ReportShardsRequest{Reports: []*pb.ShardReport{{Shard: ref, Kind: uint32(errs.Corrupt)}}})
			eventually(t, "a rebuild runs that is as urgent as its segment", func() bool {
				return slices.ContainsFunc(servers, func(f *fakeChunk) bool { return f.rebuilds(urgent) })
			})
		}
		if got := must(c, pb.MetaClient.RebuildStatus, &pb.RebuildStatusRequest{}); got.Failed != 0 || got.Running != 1 {
			t.Errorf("got %v, want one that runs and none that failed", got)
		}
	})
}

func TestOnlyAReportOfWhatIsPlacedHasASegmentVacated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, _ := chunks(t, 3)
		w := write(c, "a", 1, 1)
		w.keep()
		seg := must(c, pb.MetaClient.AllocateSegments, w.request(1)).Segments[0]
		at := seg.Placements[0]
		placed := &pb.ShardRef{Segment: seg.Id, Generation: at.Generation, Device: at.Device}
		for _, ref := range []*pb.ShardRef{{Segment: seg.Id, Generation: 77, Device: at.Device}, {Segment: seg.Id, Generation: at.Generation, Device: 99}, placed} {
			must(c, pb.MetaClient.ReportShards, &pb.ReportShardsRequest{Reports: []*pb.ShardReport{{Shard: ref, Kind: uint32(errs.Corrupt)}}})
			if got := must(c, pb.MetaClient.KeepSession, &pb.KeepSessionRequest{Session: w.session, Release: version.Release}).Vacate; len(got) > 0 != (ref == placed) {
				t.Errorf("after a report of %v: %v are to be vacated", ref, got)
			}
		}
	})
}
