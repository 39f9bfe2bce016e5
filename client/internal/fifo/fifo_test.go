package fifo

import "testing"

func TestAQueueKeepsItsOrderInBoundedMemory(t *testing.T) {
	var q Queue[int]
	for i := range 1000 {
		q.Push(i)
		if q.Len() > 3 {
			if got := q.Pop(); got != i-3 {
				t.Fatalf("popped %d, want %d", got, i-3)
			}
		}
	}
	if cap(q.items) > 16 {
		t.Errorf("3 items hold room for %d", cap(q.items))
	}
	q.Remove(1)
	if q.Len() != 2 || *q.At(0) != 997 || *q.At(1) != 999 {
		t.Errorf("after Remove: %v", q.items[q.head:])
	}
	if q.Reset(); q.Len() != 0 {
		t.Errorf("%d items after Reset", q.Len())
	}
}
