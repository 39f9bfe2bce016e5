package safetensors

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"strake/ctl/dcp"
)

// memoryRanks is the data of a checkpoint's ranks.
type memoryRanks struct {
	data      [4][]byte
	bytesRead atomic.Int64
}

func (r *memoryRanks) read(_ context.Context, rank int64, p []byte, offset int64) error {
	r.bytesRead.Add(int64(len(p)))
	copy(p, r.data[rank][offset:offset+int64(len(p))])
	return nil
}

// counting returns the elements of a tensor whose values are their positions.
func counting(to *dtype, positions []int64) (p []byte) {
	for _, k := range positions {
		if to.bytes == 8 {
			p = binary.LittleEndian.AppendUint64(p, math.Float64bits(float64(k)))
		} else {
			p = binary.LittleEndian.AppendUint32(p, math.Float32bits(float32(k)))
		}
	}
	return p
}

// positions lists the places of a box's elements in a tensor.
func positions(shape []int64, box dcp.Piece) []int64 {
	list := []int64{0}
	for d := range shape {
		var next []int64
		for _, outer := range list {
			for i := range box.Shape[d] {
				next = append(next, outer*shape[d]+box.Start[d]+i)
			}
		}
		list = next
	}
	return list
}

// divide cuts a box at random, and stores the parts on random ranks.
func (r *memoryRanks) divide(random *rand.Rand, t *dcp.Tensor, box dcp.Piece, cuts int) {
	if cuts > 0 && len(box.Shape) > 0 {
		d := random.IntN(len(box.Shape))
		first, second := dcp.Piece{Start: box.Start, Shape: slices.Clone(box.Shape)}, dcp.Piece{Start: slices.Clone(box.Start), Shape: slices.Clone(box.Shape)}
		first.Shape[d] = random.Int64N(box.Shape[d] + 1)
		second.Start[d], second.Shape[d] = box.Start[d]+first.Shape[d], box.Shape[d]-first.Shape[d]
		r.divide(random, t, second, cuts-1)
		r.divide(random, t, first, cuts-1)
	} else if !slices.Contains(box.Shape, 0) {
		box.Rank = random.Int64N(int64(len(r.data)))
		box.Offset = int64(len(r.data[box.Rank]))
		r.data[box.Rank] = append(r.data[box.Rank], counting(dtypes[t.DType], positions(t.Shape, box))...)
		t.Pieces = append(t.Pieces, box)
	}
}

// save stores a counting tensor in pieces, and returns it with the bytes that a model must have for it.
func (r *memoryRanks) save(t *testing.T, random *rand.Rand, name string, stored dcp.Tensor, target *dtype) (*tensor, []byte) {
	all := dcp.Piece{Start: make([]int64, len(stored.Shape)), Shape: stored.Shape}
	r.divide(random, &stored, all, random.IntN(5))
	made, err := newTensor(name, stored, target)
	if err != nil {
		t.Fatal(err)
	}
	return made, counting(made.to, positions(stored.Shape, all))
}

func TestAnyRangeOfAFileIsJoinedFromAnyPieces(t *testing.T) {
	for seed := range uint64(500) {
		random, ranks := rand.New(rand.NewPCG(seed, 0)), &memoryRanks{}
		var tensors []*tensor
		elements := map[*tensor][]byte{}
		for i := range 1 + random.IntN(4) {
			stored := dcp.Tensor{DType: []string{"float32", "float64"}[random.IntN(2)], Shape: make([]int64, random.IntN(5))}
			for d := range stored.Shape {
				stored.Shape[d] = random.Int64N(7)
			}
			made, want := ranks.save(t, random, fmt.Sprint(i), stored, []*dtype{nil, dtypes["float32"]}[seed%2])
			tensors, elements[made] = append(tensors, made), want
		}
		files, err := layOut(tensors, 1+random.Int64N(2000))
		if err != nil {
			t.Fatal(err)
		}
		j := joiner{read: ranks.read}
		for _, f := range files {
			want := slices.Clone(f.head)
			for _, tensor := range f.tensors {
				if int64(len(want))%tensor.to.bytes != 0 {
					t.Fatalf("seed %d: a tensor of %s starts at %d", seed, tensor.to.code, len(want))
				}
				want = append(want, elements[tensor]...)
			}
			got := bytes.Repeat([]byte{0xee}, int(f.Bytes))
			for offset := int64(0); offset < f.Bytes; {
				n := min(1+random.Int64N(1<<random.IntN(12)), f.Bytes-offset)
				if err := j.readAt(t.Context(), f, got[offset:offset+n], offset); err != nil {
					t.Fatal(err)
				}
				offset += n
			}
			if !bytes.Equal(got, want) {
				t.Fatalf("seed %d: %s is\n%x, want\n%x", seed, f.Name, got, want)
			}
		}
	}
}

// largeModel returns a model whose first file has several ranges, and that file's data.
func largeModel(t *testing.T) (*Model, *memoryRanks, []byte) {
	random, ranks := rand.New(rand.NewPCG(3, 0)), &memoryRanks{}
	large, want := ranks.save(t, random, "large", dcp.Tensor{DType: "float64", Shape: []int64{1500, 1501}}, nil)
	small, _ := ranks.save(t, random, "small", dcp.Tensor{DType: "float32", Shape: []int64{3}}, nil)
	files, err := layOut([]*tensor{large, small}, 1000)
	if err != nil || len(large.Pieces) < 2 {
		t.Fatal(large.Pieces, err)
	}
	return &Model{Files: files, joiner: joiner{read: ranks.read}}, ranks, want
}

func TestADirectoryIsWrittenWithOneReadOfEachByte(t *testing.T) {
	m, ranks, want := largeModel(t)
	dir, reported := t.TempDir(), int64(0)
	if err := m.WriteDirectory(t.Context(), dir, func(n int64) { reported += n }); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(dir + "/model-00001-of-00002.safetensors"); err != nil || !bytes.Equal(got, append(m.Files[0].head, want...)) {
		t.Errorf("the first file differs: %v", err)
	}
	if got := ranks.bytesRead.Load(); got != int64(len(want))+12 {
		t.Errorf("read %d bytes, want %d", got, len(want)+12)
	}
	if total := m.Files[0].Bytes + m.Files[1].Bytes + m.Files[2].Bytes; reported != total {
		t.Errorf("reported %d of %d bytes", reported, total)
	}
}

func TestAnInterruptedExportNeverShowsAFile(t *testing.T) {
	m, ranks, want := largeModel(t)
	failure := errors.New("the read has failed")
	for _, cause := range []error{failure, context.Canceled} {
		ctx, cancel := context.WithCancel(t.Context())
		dir := t.TempDir()
		ranks.bytesRead.Store(0)
		m.joiner.read = func(ctx context.Context, rank int64, p []byte, offset int64) error {
			if visible, _ := fs.Glob(os.DirFS(dir), "*.[sj]*[sn]"); len(visible) > 0 { // a kill would leave these
				t.Errorf("%v are visible", visible)
			}
			if ranks.bytesRead.Load() > int64(len(want)/4) {
				if cause == failure {
					return failure
				}
				cancel()
			}
			return ranks.read(ctx, rank, p, offset)
		}
		err := m.WriteDirectory(ctx, dir, func(int64) {})
		cancel()
		if left, _ := os.ReadDir(dir); !errors.Is(err, cause) || len(left) > 0 {
			t.Errorf("got %v and the files %v, want %v and none", err, left, cause)
		}
	}
}
