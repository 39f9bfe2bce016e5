package applog

import "testing"

func TestRecordsAreAtLeastAsLongAsAsked(t *testing.T) {
	for n := int64(512); n < 1<<20; n += 512 {
		class, capacity := classOf(n)
		again, same := classOf(capacity)
		if capacity < n || capacity > n+n/4+512 || again != class || same != capacity {
			t.Fatalf("%d bytes: class %d of %d bytes; that is class %d of %d", n, class, capacity, again, same)
		}
	}
}
