package oracle

import (
	"testing"

	"strake/e2e/sim/des"
	"strake/internal/layout"
	"strake/proto/stripe"
)

func TestCuttingOffAFlushedStripeViolatesP1(t *testing.T) {
	for cut, violates := range map[layout.Seq]bool{0: true, 1: false} {
		o := New(des.NewLoop(1))
		o.Blocks = 8
		o.AddVolume(1, "v")
		h := o.Volume(1)
		h.Submit(h.writer(1), 3, 1, false)
		o.Cut(1, 1, &stripe.Header{Seq: 1, Ranges: []stripe.Range{{Start: 3, Count: 1, Kind: stripe.Write}}})
		o.Acked(1, 1, 1)
		o.Flushed(1, 1, 1)
		h.decide(2, cut)
		if (o.Err != nil) != violates {
			t.Errorf("the next epoch starts after seq %d: got %v", cut, o.Err)
		}
	}
}

func TestATornOrMisplacedBlockHasNoVersion(t *testing.T) {
	b := make([]byte, layout.BlockSize)
	new(Oracle).Fill(b, 1, 3, 7)
	if got, ok := VersionOf(b, 1, 3); got != 7 || !ok {
		t.Errorf("got version %d, %v, want 7", got, ok)
	}
	if _, ok := VersionOf(b, 1, 4); ok {
		t.Error("block 3 passes for block 4")
	}
	b[len(b)-1] ^= 1
	if _, ok := VersionOf(b, 1, 3); ok {
		t.Error("a torn block passes")
	}
}
