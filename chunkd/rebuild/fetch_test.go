package rebuild

import (
	"slices"
	"testing"

	"strake/chunkd/shardtest"
	"strake/internal/bufpool"
	"strake/internal/layout"
	"strake/proto/stripe"
)

func TestTheSourceThatAnsweredLastIsAskedLast(t *testing.T) {
	r := shardtest.New(t)
	b, err := jobOf(r.Request(0, 2, 1, 2))
	r.Must(err)
	w := workFor(r)
	inOrder := w.Together
	w.Together = func(reads []func()) { slices.Reverse(reads); inOrder(reads) }
	task := newOperation(b, w)
	list, err := task.list(t.Context())
	r.Must(err)
	stripe := &stripeFetch{sealed: list[0]}
	slowest := task.order(stripe)[0]
	_, err = task.make(t.Context(), list, false)
	r.Must(err)
	if got := task.order(stripe); len(got) != 2 || got[1] != slowest {
		t.Errorf("shard %d answered last, and is asked first again", slowest.ref.Shard)
	}
}

func TestMemoryIsUsedAgainOnlyAfterItsRelease(t *testing.T) {
	m := memory{slabs: &bufpool.Bytes{}}
	first := &m.bytes(12 << 10)[0]
	other := memory{slabs: m.slabs}
	if &other.bytes(12 << 10)[0] == first {
		t.Error("it was given out twice")
	}
	if m.release(); &other.bytes(16 << 10)[0] != first {
		t.Error("it was not used again")
	}
}

func TestPartsHoldEachStripeOnceWithinTheirBounds(t *testing.T) {
	for _, c := range []struct {
		stripes int
		unit    uint32
		want    []int
	}{{0, 0, nil}, {5, batchBytes / 4, []int{2, 2, 1}}, {2, batchBytes, []int{1, 1}}, {batchStripes + 1, 0, []int{batchStripes, 1}}} {
		list := slices.Repeat([]sealed{{header: &stripe.Header{Shape: layout.Shape{Unit: c.unit, Data: 0b11}}}}, c.stripes)
		var got []int
		for part := range parts(list, batchBytes) {
			got = append(got, len(part))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%d stripes of two units of %d bytes: parts of %v, want %v", c.stripes, c.unit, got, c.want)
		}
	}
}
