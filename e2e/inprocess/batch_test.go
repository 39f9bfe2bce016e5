package inprocess

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/client"
	"strake/internal/network/memnet"
	"strake/proto/pb"
)

// samples returns n ranges of a length at random, unaligned offsets.
func samples(seed uint64, n, length, volumeSize int) []client.Range {
	random := rand.New(rand.NewPCG(seed, 0))
	ranges := make([]client.Range, n)
	for i := range ranges {
		ranges[i] = client.Range{Offset: int64(random.IntN(volumeSize - length)), Buf: bytes.Repeat([]byte{0xee}, length)}
	}
	return ranges
}

func batchHolds(t *testing.T, v *client.Volume, want []byte, ranges []client.Range) {
	t.Helper()
	if err := v.ReadBatch(t.Context(), ranges); err != nil {
		t.Fatal(err)
	}
	for _, r := range ranges {
		if !bytes.Equal(r.Buf, want[r.Offset:][:len(r.Buf)]) {
			t.Fatalf("%d bytes at %d are wrong", len(r.Buf), r.Offset)
		}
	}
}

// storedVolume fills the 4+2 volume v and opens it for reading.
func storedVolume(t *testing.T, c *Cell, size int) (*client.Volume, []byte) {
	t.Helper()
	cell, v := volume(t, c, int64(size), 4, 2)
	want := pattern(1, size)
	write(t, v, want, 0)
	closed(t, v)
	return open(t, cell, "v", client.OpenOptions{}), want
}

func TestABatchCostsAFewFramesAndOneWritePerServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size, parts, servers = 4 * mib, 4, 6
		network := memnet.New()
		cell := Start(t, Options{Network: network, Direct: true}).Dial()
		counters := cell.Internal().Traffic
		create(t, cell, "v", size, 4, 2)
		want := pattern(1, size)
		for at := 0; at < size; at += size / parts { // each writer fills a segment of its own
			v := open(t, cell, "v", writing)
			write(t, v, want[at:][:size/parts], int64(at))
			closed(t, v)
		}
		v := open(t, cell, "v", client.OpenOptions{})
		holds(t, v, want, 0) // loads the map and opens the connections

		before := counters()
		batchHolds(t, v, want, samples(1, 256, 3000, size))
		frames, writes := counters().Calls-before.Calls, counters().Writes-before.Writes
		if frames != 4*parts || writes > servers {
			t.Errorf("256 samples cost %d frames in %d writes; want one frame per data shard and one write per server", frames, writes)
		}
	})
}

func TestAColdBatchLoadsEachMapPageOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 2048 * piece
		cell := start(t, Options{Direct: true}).Dial()
		create(t, cell, "v", size, 4, 2)
		v := open(t, cell, "v", writing)
		scatter(t, v, size)
		closed(t, v)
		var ranges []client.Range
		for at := int64(0); at < size; at += 8 * piece {
			ranges = append(ranges, client.Range{Offset: at, Buf: make([]byte, block)})
		}
		batched, single := open(t, cell, "v", client.OpenOptions{}), open(t, cell, "v", client.OpenOptions{})
		if err := batched.ReadBatch(t.Context(), ranges); err != nil {
			t.Fatal(err)
		}
		for _, r := range ranges {
			holds(t, single, r.Buf, r.Offset)
		}
		if got, want := batched.Stats().MapPages, single.Stats().MapPages; got != want || want < 3 {
			t.Errorf("the batch loaded %d pages, single reads %d", got, want)
		}
	})
}

func TestABatchReadsStraightIntoItsBuffers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		v, want := storedVolume(t, start(t, Options{}), 4*mib)
		var ranges []client.Range // as in a tar file: neighbours share blocks
		for at := 512; at+700 < len(want); at += 1536 {
			ranges = append(ranges, client.Range{Offset: int64(at), Buf: make([]byte, 700)})
		}
		batchHolds(t, v, want, ranges)
		if s := v.Stats(); s.CopiedBytes != 0 || s.Reads != uint64(len(ranges)) {
			t.Errorf("%d ranges: counted %d reads, and copied %d bytes", len(ranges), s.Reads, s.CopiedBytes)
		}
	})
}

func TestABatchSurvivesCorruptStoppedAndLostServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 4 * mib
		c := start(t, Options{})
		v, want := storedVolume(t, c, size)
		segment := slices.DeleteFunc(finalized(t, c, "v"), (*pb.Segment).GetMap)[0]
		holds(t, v, want, 0)

		flipFirstRow(t, c, segment, 0)
		batchHolds(t, v, want, []client.Range{{Offset: 1, Buf: make([]byte, 150)}, {Offset: 200, Buf: make([]byte, size-200)}})
		if v.Stats().DegradedReads == 0 {
			t.Error("the corrupt block was not decoded")
		}
		stopped, _ := placed(c, segment, 0)
		lost, _ := placed(c, segment, 1)
		third, _ := placed(c, segment, 2)
		stopped.Pause()
		batchHolds(t, v, want, samples(2, 256, 9000, size))
		if v.Stats().HedgedReads == 0 {
			t.Error("the requests to the stopped server were not hedged")
		}
		stopped.Kill()
		lost.Kill()
		batchHolds(t, v, want, samples(3, 256, 9000, size))

		third.Kill()
		fails(t, "a batch without three servers", v.ReadBatch(t.Context(), samples(4, 256, 9000, size)), client.ErrUnavailable)
	})
}

func TestABatchSeesUnflushedWritesAndHoles(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, v := volume(t, start(t, Options{}), 2*mib, 4, 2)
		want := append(pattern(1, mib), make([]byte, mib)...)
		write(t, v, want[:mib], 0)
		flush(t, v)
		copy(want[300_001:], pattern(2, 200_000))
		write(t, v, want[300_001:500_001], 300_001)
		batchHolds(t, v, want, samples(1, 200, 20_000, len(want)))
		fails(t, "an unknown class", v.ReadBatchIn(t.Context(), "nonesuch", samples(1, 2, 1, mib)), client.ErrInvalidArgument)
	})
}

// Readv once took a block that two of its buffers shared for a corrupt one.
func TestReadvTakesBuffersOfAnyLength(t *testing.T) {
	bubble(t, func(t *testing.T) {
		v, want := storedVolume(t, start(t, Options{}), mib)
		bufs := [][]byte{make([]byte, 100), make([]byte, 5000), make([]byte, 3*block-5100)}
		if _, err := v.Readv(t.Context(), bufs, 0); err != nil || !bytes.Equal(bytes.Join(bufs, nil), want[:3*block]) || v.Stats().DegradedReads != 0 {
			t.Errorf("%v, with %d degraded reads", err, v.Stats().DegradedReads)
		}
	})
}

// BenchmarkBatch reads 256 random samples with one ReadBatch, and with one ReadAt each.
func BenchmarkBatch(b *testing.B) {
	const size = 256 * mib
	_, v := benchCell(b, size)
	fill(b, v, size)
	must(b, v.Flush(context.Background()))
	for _, length := range []int{block, 110_000} {
		ranges := samples(1, 256, length, size)
		run := func(name string, read func() error) {
			b.Run(fmt.Sprintf("%s/%d", name, length), func(b *testing.B) {
				b.SetBytes(int64(len(ranges) * length))
				b.ReportAllocs()
				for b.Loop() {
					must(b, read())
				}
			})
		}
		run("ReadBatch", func() error { return v.ReadBatch(context.Background(), ranges) })
		run("ReadAt", func() (err error) {
			for i := 0; i < len(ranges) && err == nil; i++ {
				_, err = v.ReadAt(ranges[i].Buf, ranges[i].Offset)
			}
			return err
		})
	}
}
