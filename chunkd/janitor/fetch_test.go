package janitor

import (
	"slices"
	"testing"

	"strake/internal/spare"
)

func TestTheSourceThatAnsweredLastIsAskedLast(t *testing.T) {
	r := newRow(t)
	b, err := jobOf(r.request(0, 2, 1, 2))
	r.must(err)
	w := r.work()
	inOrder := w.Together
	w.Together = func(reads []func()) { slices.Reverse(reads); inOrder(reads) }
	task := newTask(b, w)
	list, err := task.list(t.Context())
	r.must(err)
	stripe := &wanted{sealed: list[0]}
	slowest := task.order(stripe)[0]
	_, err = task.make(t.Context(), list)
	r.must(err)
	if got := task.order(stripe); len(got) != 2 || got[1] != slowest {
		t.Errorf("shard %d answered last, and is asked first again", slowest.ref.Shard)
	}
}

func TestMemoryIsUsedAgainOnlyAfterItsRelease(t *testing.T) {
	m := memory{slabs: &spare.Bytes{}}
	first := &m.bytes(12 << 10)[0]
	other := memory{slabs: m.slabs}
	if &other.bytes(12 << 10)[0] == first {
		t.Error("it was given out twice")
	}
	if m.release(); &other.bytes(16 << 10)[0] != first {
		t.Error("it was not used again")
	}
}
