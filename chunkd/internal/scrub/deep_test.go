package scrub

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/internal/shardtest"
	"strake/internal/blocksum/selfsum"
	"strake/internal/layout"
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
	s.mu.Lock()
	s.deep = true
	s.mu.Unlock()
	s.cycle(r.T.Context())
	return s, heard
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
		expectFindings(r, s, heard, "corrupt 5/0.1 device 1 at 0")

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
