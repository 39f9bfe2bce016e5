package volmap

import (
	"bytes"
	"testing"

	"strake/client/internal/buffer"
	"strake/client/internal/reader"
	"strake/client/internal/writer/write"
	"strake/internal/layout"
	"strake/proto/stripe"
)

func pendingWrite(id write.WriteID, start, count int, fill byte) *Payload {
	data := bytes.Repeat([]byte{fill}, count*layout.BlockSize)
	return &Payload{ID: id, Range: stripe.Range{Start: layout.BlockNumber(start), Count: uint32(count), Kind: stripe.Write},
		Buf: &buffer.Buffer{Bytes: data}, uncut: uint32(count), unflushed: layout.BlockCount(count)}
}

func pendingClear(id write.WriteID, start, count int) *Payload {
	return &Payload{ID: id, Range: stripe.Range{Start: layout.BlockNumber(start), Count: uint32(count), Kind: stripe.Discard}, uncut: uint32(count)}
}

// cutOf makes a stripe of blocks of writes; each part is a range.
func cutOf(parts ...[3]int) *write.Stripe { // write, start, count; write 0 is a discard
	s := &write.Stripe{Header: &stripe.Header{}}
	at := layout.BlockCount(0)
	for _, p := range parts {
		r := stripe.Range{Start: layout.BlockNumber(p[1]), Count: uint32(p[2]), Kind: stripe.Write}
		if p[0] == 0 {
			r.Kind = stripe.Discard
		} else {
			s.Pieces = append(s.Pieces, write.Piece{Write: write.WriteID(p[0]), Blocks: layout.BlockCount(p[2]), At: at})
			at += layout.BlockCount(p[2])
		}
		if n := len(s.Header.Ranges); n > 0 && s.Header.Ranges[n-1].Kind == r.Kind && s.Header.Ranges[n-1].Start+layout.BlockNumber(s.Header.Ranges[n-1].Count) == r.Start {
			s.Header.Ranges[n-1].Count += r.Count // as the core joins them
			continue
		}
		s.Header.Ranges = append(s.Header.Ranges, r)
	}
	return s
}

func TestWritesLeaveTheOverlayAsTheyAreCut(t *testing.T) {
	var o overlay
	for _, p := range []*Payload{pendingWrite(1, 0, 4, 1), pendingWrite(2, 4, 4, 2), pendingClear(3, 8, 2), pendingClear(4, 10, 2), pendingWrite(5, 0, 1, 5)} {
		o.writes.Push(p)
	}
	o.applied(cutOf([3]int{1, 0, 4}, [3]int{2, 4, 1}))
	if o.writes.Len() != 4 || (*o.writes.At(0)).ID != 2 || (*o.writes.At(0)).uncut != 3 {
		t.Fatalf("after the first stripe: %d writes, the front %+v", o.writes.Len(), (*o.writes.At(0)))
	}
	o.applied(cutOf([3]int{2, 5, 3}, [3]int{0, 8, 2}, [3]int{0, 10, 2}))
	if o.writes.Len() != 1 || (*o.writes.At(0)).ID != 5 {
		t.Fatalf("after the second stripe: %d writes", o.writes.Len())
	}
	o.applied(cutOf([3]int{5, 0, 1}))
	if o.writes.Len() != 0 {
		t.Fatalf("%d writes are left", o.writes.Len())
	}
}

// TestAWriteRefusedInPartDoesNotHoldUpLaterOnes: a write that was cut in part and then
// runs out of space fails only when its part is acknowledged.
func TestAWriteRefusedInPartDoesNotHoldUpLaterOnes(t *testing.T) {
	for name, next := range map[string]*Payload{"a write": pendingWrite(2, 100, 3, 2), "its repeat": pendingWrite(2, 4, 3, 2), "a discard": pendingClear(2, 4, 3)} {
		var o overlay
		refused := pendingWrite(1, 0, 10, 1)
		o.writes.Push(refused)
		o.applied(cutOf([3]int{1, 0, 4}))
		o.writes.Push(next)
		id := 2
		if next.Range.Kind == stripe.Discard {
			id = 0
		}
		o.applied(cutOf([3]int{id, int(next.Range.Start), 3}))
		if o.writes.Len() != 0 {
			t.Errorf("%s: %d writes are left", name, o.writes.Len())
		}
		Guarded{&Map{overlay: o}}.Done(refused, true)
		if refused.unflushed != 4 {
			t.Errorf("%s: %d blocks of the refused write are kept, 4 are in the log", name, refused.unflushed)
		}
	}
}

func TestTheNewestPendingWriteShows(t *testing.T) {
	m := &Map{}
	for _, p := range []*Payload{pendingWrite(1, 0, 8, 1), pendingClear(2, 2, 2), pendingWrite(3, 3, 2, 3)} {
		m.overlay.writes.Push(p)
	}
	var r reader.Plan
	m.planOverlay(&r, layout.Range{Start: 1, Count: 9})
	got := make([]byte, 9)
	for _, c := range r.Copies {
		for i := 0; i < len(c.Data); i += layout.BlockSize {
			got[(c.At+i)/layout.BlockSize] += c.Data[i]
		}
	}
	if want := []byte{1, 0, 3, 3, 1, 1, 1, 0, 0}; !bytes.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(r.Zeros) != 1 || r.Zeros[0] != (layout.Range{Start: 2, Count: 1}) || r.Covered[7] || !r.Covered[1] {
		t.Errorf("zeros %v, covered %v", r.Zeros, r.Covered)
	}
}
