package scrub

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/rebuild"
	"strake/chunkd/shardtest"
	"strake/internal/layout"
	"strake/proto/blocksum/selfsum"
	"strake/proto/frame"
	"strake/proto/pb"
)

// olderSegment returns a segment of self-summed blocks that was stored without hashes.
func olderSegment(t *testing.T) *shardtest.Segment {
	data := make([]byte, 4*layout.BlockSize)
	rand.NewChaCha8([32]byte{}).Read(data)
	return shardtest.NewOpenWith(t, 0, selfsum.Blocks(data)).Finalize()
}

// misdirect writes the first block of shard 0 over its second.
func misdirect(r *shardtest.Segment) {
	f, err := r.Disks[0].Open("shards/" + format.ShardFileName(r.Ref(0, 1).ShardKey, 1))
	r.Must(err)
	_, err = f.WriteAt(r.Units[0][0][:layout.BlockSize], layout.BlockSize)
	r.Must(errors.Join(err, f.Close()))
}

// scrubWithHashes finalizes the cell, and runs a deep scrub of shard 0.
func scrubWithHashes(r *shardtest.Segment) (*deviceScrub, *listener) {
	r.Hashes.Store(true)
	s, heard := scrubOf(r, 0, &shardtest.Scheduler{Bytes: 1 << 20})
	deepCycle(r.T, s)
	return s, heard
}

func deepCycle(t *testing.T, s *deviceScrub) {
	s.mu.Lock()
	s.deep = true
	s.mu.Unlock()
	s.cycle(t.Context())
}

func repair(r *shardtest.Segment, from ...layout.ShardIndex) *pb.RebuiltShard {
	request := r.Request(0, 1, from...)
	request.InPlace, request.Partial = true, true
	return workOn(r).Rebuild(r.T.Context(), request)
}

func TestADeepScrubBlamesTheWrongDataBlockAndARepairCorrectsIt(t *testing.T) {
	for _, hashedSince := range []bool{false, true} {
		r := olderSegment(t)
		misdirect(r)
		if hashedSince {
			scrubWithHashes(r)
		}
		s, heard := scrubOf(r, shardtest.Parity, &shardtest.Scheduler{Bytes: 1 << 20})
		s.compareAt(t.Context(), r.Ref(shardtest.Parity, 1), workOn(r), func() (*pb.RebuildShard, error) {
			return r.Request(shardtest.Parity, 1, 0, 1, 2), nil
		})
		expectFindings(r, s, heard, "corrupt 5/0.1 device 1 at 4096")

		out, got := repair(r, 1, 2), make([]byte, 2*layout.BlockSize)
		_, err := r.Stores[0].Read(r.Ref(0, 1), []frame.ReadRange{{Length: uint32(len(got))}}, got)
		if err != nil || out.Result.Kind != 0 || !bytes.Equal(got, r.Units[0][0]) {
			t.Errorf("hashed after the damage: %v; the block is still wrong after %v (%v)", hashedSince, out, err)
		}
	}
}

func TestADeepScrubAddsHashesWhichOutlastAFailedRepair(t *testing.T) {
	r := olderSegment(t)
	s, heard := scrubWithHashes(r)
	expectFindings(r, s, heard)
	misdirect(r)
	if out := repair(r, 2); out.MissingBlocks != 1 {
		t.Fatalf("a repair without enough sources gave %v, want one missing block", out)
	}
	s.cycle(t.Context())
	expectFindings(r, s, heard, "corrupt 5/0.1 device 1 at 4096")
}

// Damage keeps a stripe from being compared, and so can hide a wrong block in another of its rows.
func TestASegmentWithDamageCountsAsSkippedInADeepScrub(t *testing.T) {
	for _, damaged := range []layout.ShardIndex{0, shardtest.Parity} {
		r := olderSegment(t)
		r.Flip(damaged, 1)
		s, _ := scrubOf(r, shardtest.Parity, &shardtest.Scheduler{Bytes: 1 << 20})
		if damaged == shardtest.Parity {
			deepCycle(t, s)
		} else {
			deepScrub(r, s)
		}
		if st := s.status(); st.Skipped != 1 || st.Found != 1 {
			t.Errorf("damage in shard %d: %d skipped and %d found, want 1 and 1", damaged, st.Skipped, st.Found)
		}
	}
}

func TestAnEarlierReleasesAdviceToRemoveAVolumeIsWithdrawn(t *testing.T) {
	r := shardtest.New(t)
	dev := rebuild.Device{ID: 1, Store: r.Stores[0], Dir: r.Disks[0]}
	const released = "deep scrub: the parity of 1 stripe, from seq 2 on, does not match the data and can't be repaired. " +
		"Copy the volume with id 1; when all are copied, `strake volume rm NAME --yes`"
	r.Must(writeHistory(dev.Dir, &pb.ScrubDevice{Findings: []*pb.ScrubFinding{{Shard: &pb.ShardRef{}, Message: released, Taken: true}}}))
	sc := startScrubber(Config{Meta: &listener{}, Devices: []rebuild.Device{dev}, Cycle: -1})
	defer sc.Close()
	<-sc.scrubs[0].loaded
	if got := sc.scrubs[0].status().Findings[0].Message; strings.Contains(got, " rm ") || !strings.Contains(got, "from seq 2 on") {
		t.Errorf("got %q, want the finding without the advice", got)
	}
}

func TestAnOrdinaryCycleAddsTheHashesThatAreCounted(t *testing.T) {
	r := olderSegment(t)
	r.Hashes.Store(true)
	var left atomic.Int64
	start := func() (*deviceScrub, *listener) {
		heard := &listener{}
		device := rebuild.Device{ID: 1, Store: r.Stores[0], Dir: r.Disks[0], Sched: &shardtest.Scheduler{Bytes: 1 << 20}}
		sc := startScrubber(Config{Devices: []rebuild.Device{device}, Meta: heard, Cycle: -1, BlockHashes: r.Hashes.Load,
			Unhashed: func(_ layout.DeviceID, shards int) { left.Store(int64(shards)) }})
		t.Cleanup(sc.Close)
		<-sc.scrubs[0].loaded
		return sc.scrubs[0], heard
	}
	s, heard := start()
	if done := s.findUnhashed(t.Context()); done || left.Load() != 1 {
		t.Fatalf("the survey has counted %d shards without hashes, want 1", left.Load())
	}
	s.cycle(t.Context())
	if left.Load() != 0 {
		t.Errorf("after a cycle, %d shards lack hashes", left.Load())
	}
	if restarted, _ := start(); !restarted.hashed.Load() {
		t.Error("after a restart, the device would be surveyed again")
	}
	misdirect(r)
	s.cycle(t.Context())
	expectFindings(r, s, heard, "corrupt 5/0.1 device 1 at 4096")
}

// The count at a server's start looks only at the ends of each shard, and is never repeated once it was zero.
func TestAnOrdinaryCycleAddsTheHashesThatWereNotCounted(t *testing.T) {
	r := olderSegment(t)
	r.Hashes.Store(true)
	s, heard := scrubOf(r, 0, &shardtest.Scheduler{Bytes: 1 << 20})
	s.hashed.Store(true)
	s.cycle(t.Context())
	misdirect(r)
	s.cycle(t.Context())
	expectFindings(r, s, heard, "corrupt 5/0.1 device 1 at 4096")
}
