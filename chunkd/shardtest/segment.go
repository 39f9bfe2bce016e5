package shardtest

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/internal/erasure"
	"strake/internal/layout"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
)

// Flip flips a bit of a stripe's unit on a shard's disk.
func (r *Segment) Flip(i layout.ShardIndex, seq layout.Seq) {
	r.Must(r.Disks[i].FlipBit("shards/"+format.ShardFileName(r.Ref(i, 1).ShardKey, 1), int64(seq-1)*layout.BlockSize+17, 3))
}

// Segment is a sealed 2+1 segment with each shard in a separate store.
type Segment struct {
	T      *testing.T
	Stores [3]*store.Store
	Disks  [3]*memfs.FS
	Seal   stripe.Seal
	Units  [3][][]byte // by shard and stripe
	Coders erasure.Set
	Hashes atomic.Bool // the stores may store block hashes
	odd    layout.Seq  // the stripe whose parity does not match its data, or 0 for none
	data   []byte      // the data of every stripe; if nil, one block for each data shard
}

const (
	Cell    layout.CellID    = 7
	ID      layout.SegmentID = 5
	Stripes                  = 3

	Parity layout.ShardIndex = 2
)

var Geometry = layout.Geometry{K: 2, M: 1}

func (r *Segment) Must(err error) {
	r.T.Helper()
	if err != nil {
		r.T.Fatal(err)
	}
}

func (r *Segment) Ref(i layout.ShardIndex, g layout.Generation) frame.ShardRef {
	return frame.ShardRef{ShardKey: layout.ShardKey{Segment: ID, Shard: i}, Generation: g}
}

// New creates a segment with every shard finalized at generation 1.
func New(t *testing.T) *Segment { return NewWithBadParity(t, 0) }

// NewWithBadParity creates a segment in which stripe odd has wrong parity.
func NewWithBadParity(t *testing.T, odd layout.Seq) *Segment {
	return NewOpen(t, odd).Finalize()
}

func (r *Segment) Finalize() *Segment {
	for i, s := range r.Stores {
		r.Must(s.Finalize(r.Ref(layout.ShardIndex(i), 1), r.Seal.Last, r.Seal.Shards[i]))
	}
	return r
}

// NewOpen creates a segment that is durable but not finalized.
func NewOpen(t *testing.T, odd layout.Seq) *Segment { return NewOpenWith(t, odd, nil) }

func NewOpenWith(t *testing.T, odd layout.Seq, data []byte) *Segment {
	r := &Segment{T: t, Seal: stripe.NewSeal(ID, Geometry), odd: odd, data: data}
	for i := range r.Stores {
		r.Disks[i] = memfs.New(memfs.Options{Capacity: 64 << 20})
		r.Must(store.Format(r.Disks[i], format.Superblock{Cell: Cell, UUID: layout.UUID{byte(i + 1)}, Server: layout.UUID{9}, LogKey: [16]byte{1}}))
		var err error
		r.Stores[i], err = store.Open(r.Disks[i], format.Superblock{}, store.Options{LogBytes: 1 << 20, SmallAppend: 1, BlockHashes: r.Hashes.Load})
		r.Must(err)
		t.Cleanup(func() { _ = r.Stores[i].Close() })
		r.Must(r.Stores[i].Create(store.ShardSpec{Key: r.Ref(layout.ShardIndex(i), 1).ShardKey, Generation: 1, Cell: Cell, Volume: 1, Epoch: 1,
			Geometry: Geometry, Length: 1 << 20}))
	}
	builder := build.New(&r.Coders)
	for seq := layout.Seq(1); seq <= Stripes; seq++ {
		r.Append(builder, seq)
	}
	for i, s := range r.Stores {
		ref := r.Ref(layout.ShardIndex(i), 1)
		r.Must(s.Sync(1, s.Incarnation(), []frame.ShardRef{ref}))
	}
	return r
}

func (r *Segment) Append(builder *build.Builder, seq layout.Seq) {
	data := bytes.Repeat([]byte{byte(seq)}, 2*layout.BlockSize)
	if r.data != nil {
		data = r.data
	}
	n := layout.Blocks(int64(len(data)))
	h := &stripe.Header{Cell: Cell, Volume: 1, Segment: ID, Epoch: 1, Seq: seq, Geometry: Geometry, Shape: Geometry.ShapeFor(n, seq), Blocks: uint32(n),
		Offset: layout.ShardOffset(int(seq-1) * len(data) / 2), Ranges: []stripe.Range{{Start: layout.BlockNumber(seq) * layout.BlockNumber(n), Count: uint32(n), Kind: stripe.Write}}}
	units, err := builder.Build(h, [][]byte{data})
	r.Must(err)
	if seq == r.odd {
		parity := units.Of(Parity)[0]
		parity[17] ^= 1
		h.UnitCRCs(Parity)[0] = stripe.BlockCRC(parity[:layout.BlockSize])
	}
	r.Seal.Add(h)
	for i, s := range r.Stores {
		h.Shard = layout.ShardIndex(i)
		unit := bytes.Join(units.Of(h.Shard), nil)
		r.Units[i] = append(r.Units[i], unit)
		r.Must(s.Append(store.Append{Ref: r.Ref(h.Shard, 1), Epoch: 1, Header: h.AppendTo(nil), Payload: unit}))
	}
	units.Release()
}

// Read and List implement Remote; an address is a shard's digit.
func (r *Segment) Read(_ context.Context, addr string, ref frame.ShardRef, ranges []frame.ReadRange, buf []byte) error {
	_, err := r.Stores[addr[0]-'0'].Read(ref, ranges, buf)
	return err
}

func (r *Segment) List(_ context.Context, addr string, ref frame.ShardRef, from layout.Seq) ([]byte, layout.Seq, error) {
	page, _, next, err := r.Stores[addr[0]-'0'].List(ref, from, 1<<20)
	return page, next, err
}

// Request returns a request to rebuild a shard from the given sources at generation 1.
func (r *Segment) Request(shard layout.ShardIndex, g layout.Generation, from ...layout.ShardIndex) *pb.RebuildShard {
	seal := &pb.Seal{Segment: uint64(ID), FirstSeq: uint64(r.Seal.First), LastSeq: uint64(r.Seal.Last), Count: r.Seal.Count}
	for _, sh := range r.Seal.Shards {
		seal.Shards = append(seal.Shards, &pb.ShardSeal{Count: sh.Count, Length: uint64(sh.Length), Digest: sh.Digest[:]})
	}
	q := &pb.RebuildShard{Seal: seal, Target: &pb.ShardSpec{Shard: &pb.ShardRef{Segment: uint64(ID), Shard: uint32(shard), Generation: uint32(g), Device: 1},
		Volume: 1, Epoch: 1, Geometry: &pb.Geometry{K: 2, M: 1}, Length: 1 << 20, Cell: uint64(Cell)}}
	for _, i := range from {
		q.Sources = append(q.Sources, &pb.RebuildSource{Shard: uint32(i), Generation: 1, Device: uint64(i + 1), DataAddress: string(rune('0' + i))})
	}
	return q
}

// ReadsBack reports whether shard 0 reads back at a generation.
func (r *Segment) ReadsBack(g layout.Generation) bool {
	for i, want := range r.Units[0] {
		got := make([]byte, len(want))
		_, err := r.Stores[0].Read(r.Ref(0, g), []frame.ReadRange{{Offset: layout.ShardOffset(i) * layout.BlockSize, Length: uint32(len(want))}}, got)
		if err != nil || !bytes.Equal(got, want) {
			return false
		}
	}
	st, err := r.Stores[0].Stat(r.Ref(0, g))
	return err == nil && st.State == store.StateFinalized
}
