package clean

import (
	"testing"

	"strake/internal/layout"
)

func TestOnlyASecondPassCountsAsReadAgain(t *testing.T) {
	for _, length := range []layout.BlockCount{16, 48, 64, 192} {
		d := NewDemand(64)
		for pass := range 3 {
			for at := layout.BlockNumber(0); at < 384; at += layout.BlockNumber(length) {
				if again := d.Add(layout.Range{Start: at, Count: length}); again != (pass > 0) {
					t.Errorf("pass %d, %d blocks at %d: again is %v", pass, length, at, again)
				}
			}
		}
		for want := range layout.BlockNumber(6) {
			if got, ok := d.Next(); !ok || got != (layout.Range{Start: 64 * want, Count: 64}) {
				t.Errorf("reads of %d blocks: window %d is %v, %v", length, want, got, ok)
			}
		}
		if _, ok := d.Next(); ok || d.Add(layout.Range{Count: 64}) {
			t.Errorf("reads of %d blocks: a window that was handed out is remembered", length)
		}
	}
}

func TestDemandIsBounded(t *testing.T) {
	d := NewDemand(1)
	d.Add(layout.Range{Count: maxDemand + 10})
	if d.Len() != maxDemand || d.Add(layout.Range{Start: maxDemand, Count: 1}) {
		t.Errorf("%d windows are remembered, want %d", d.Len(), maxDemand)
	}
}
