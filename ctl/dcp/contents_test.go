package dcp

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"strake/client/checkpoint"
	"strake/internal/errs"
)

func TestContentsGiveThePlaceOfEachPiece(t *testing.T) {
	c, err := DecodeContents(sample(t))
	if err != nil {
		t.Fatal(err)
	}
	w, err := c.Tensor("w")
	got := fmt.Sprint(c.Tensors, c.Objects, w.Shape, w.Pieces, err)
	if want := "[w] [step] [4 3] [{[2 0] [2 3] 1 0} {[0 0] [2 3] 0 0}] <nil>"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAPiecePastItsRanksDataIsRefused(t *testing.T) {
	p, ranks := sample(t)
	for _, short := range [][]checkpoint.Rank{ranks[:1], {ranks[0], {Bytes: 11}}} {
		c, err := DecodeContents(p, short)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Tensor("w"); !errors.Is(err, errs.Corrupt) {
			t.Errorf("ranks %v: %v", short, err)
		}
	}
}

func TestPiecesAreAcceptedOnlyIfTheyHoldEachElementOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var accepted, balanced int
	for range 20_000 {
		tensor := Tensor{Shape: []int64{1 + random.Int64N(3), 1 + random.Int64N(3)}}
		counts, stored := map[[2]int64]int{}, int64(0)
		for stored < tensor.Elements()-random.Int64N(2) {
			p := Piece{Start: make([]int64, 2), Shape: make([]int64, 2)}
			for d, n := range tensor.Shape {
				p.Start[d] = random.Int64N(n)
				p.Shape[d] = 1 + random.Int64N(n-p.Start[d]) + random.Int64N(20)/19 // a few lie outside
			}
			for k := range product(p.Shape) {
				counts[[2]int64{p.Start[0] + k/p.Shape[1], p.Start[1] + k%p.Shape[1]}]++
			}
			tensor.Pieces, stored = append(tensor.Pieces, p), stored+product(p.Shape)
		}
		whole := stored == tensor.Elements()
		for k := range tensor.Elements() {
			whole = whole && counts[[2]int64{k / tensor.Shape[1], k % tensor.Shape[1]}] == 1
		}
		if err := tensor.checkPieces(); (err == nil) != whole {
			t.Fatalf("%v: got %v, want whole = %v", tensor, err, whole)
		}
		if whole {
			accepted++
		} else if stored == tensor.Elements() {
			balanced++
		}
	}
	if accepted < 1000 || balanced < 500 {
		t.Errorf("only %d tensors were whole, and %d had overlaps as large as their gaps", accepted, balanced)
	}
	if err := (Tensor{Pieces: []Piece{{}, {}}}).checkPieces(); err == nil {
		t.Error("a scalar in two pieces was accepted")
	}
}

// checkContents decodes metadata, and checks all that it accepts.
func checkContents(t *testing.T, p []byte, ranks []checkpoint.Rank) {
	c, err := DecodeContents(p, ranks)
	if err != nil {
		if !errors.Is(err, errs.Version) {
			t.Fatal(err)
		}
		return
	}
	for _, name := range c.Tensors {
		tensor, err := c.Tensor(name)
		if errors.Is(err, errs.Corrupt) {
			continue
		}
		var stored int64
		for _, piece := range tensor.Pieces {
			stored += product(piece.Shape)
			if piece.Offset+product(piece.Shape) > ranks[piece.Rank].Bytes {
				t.Fatalf("accepted %v of %q", piece, name)
			}
		}
		if err != nil || stored != tensor.Elements() {
			t.Fatalf("%q is %v: %v", name, tensor, err)
		}
	}
}

func TestDamagedContentsDecodeOrGiveATypedError(t *testing.T) {
	p, ranks := sample(t)
	for i := range p {
		checkContents(t, p[:i], ranks)
		for _, b := range []byte{0, 1, 0xff, opMark, opPop, opTuple, opBuild, opGet1, opLong4, opString8, opSetItems} {
			damaged := bytes.Clone(p)
			damaged[i] = b
			checkContents(t, damaged, ranks)
		}
	}
}

// In this metadata, 2,000 pieces share a shape of 2,000 dimensions.
func TestASharedShapeTakesNoMemoryForEachPiece(t *testing.T) {
	const n = 2000
	class := func(p pickler, name string) pickler { return p.text("module").text(name).op(opStackGlobal) }
	begin := func(p pickler, name string) pickler { return class(p, name).op(opTuple0, opNewObject, opDict, opMark) }
	size := func(p pickler) pickler { return class(p, "Size").integers([]int64{1}).op(opTuple1, opReduce) }
	p := begin(pickler{}.integer(version), "Metadata").text("state_dict_metadata").op(opDict).text("w")
	p = size(begin(p, "TensorStorageMetadata").text("size")).op(opSetItems, opBuild, opSetItem).text("storage_data").op(opDict, opMark)
	p = size(begin(p, "MetadataIndex").text("fqn").text("w").text("offset")).op(opSetItems, opBuild, opMemoize)
	p = p.op(opMark).integer(0).integer(0).text("int8").integers(slices.Repeat([]int64{1}, n)).op(opTuple, opMemoize)
	p = p.op(bytes.Repeat([]byte{opGet1, 0, opGet1, 1}, n)...).op(opSetItems, opSetItems, opBuild, opTuple2, opStop)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c, err := DecodeContents(p, []checkpoint.Rank{{Bytes: 1}})
	if err != nil || len(c.stored["w"]) != n+1 {
		t.Fatal(c, err)
	}
	_, err = c.Tensor("w")
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, errs.Corrupt) || used > 200*uint64(len(p)) {
		t.Errorf("%d bytes of metadata took %d bytes: %.100v", len(p), used, err)
	}
}

func FuzzDecodeContents(f *testing.F) {
	p, ranks := sample(f)
	f.Add(p)
	f.Fuzz(func(t *testing.T, p []byte) { checkContents(t, p, ranks) })
}
