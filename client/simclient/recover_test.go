package simclient

import (
	"testing"

	"strake/client/internal/recovery"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
)

// refusing is a cell that allocates segments one after another, and whose server 1
// takes no append.
type refusing struct {
	scripted
	made layout.SegmentID
}

func (w *refusing) Meta(_ int, _ any, done func(any, error)) {
	w.made++
	g := layout.Geometry{K: 1, M: 1}
	r := &Segments{List: []*Segment{{ID: w.made, Geometry: g, Shards: []Place{{Server: layout.ServerID(w.made)}, {Server: 9}}}}}
	w.events = append(w.events, func() { done(r, nil) })
}

func (w *refusing) Chunk(s layout.ServerID, _ any, done func(*ChunkReply, error)) {
	var err error
	if s == 1 {
		err = errs.New(errs.Unavailable, "", "the device failed")
	}
	w.events = append(w.events, func() { done(&ChunkReply{}, err) })
}

// What lies in a segment that a copy of the tail gave up must not be taken for the copy
// that counts, once a root covers it and nobody lists the good one.
func TestASegmentThatATailsCopyGaveUpIsSealedEmpty(t *testing.T) {
	w := &refusing{}
	var coders erasure.Set
	c := New(w, silent{}, Options{Fibers: &Pool{}, Builder: build.New(&coders), Coders: &coders})
	g := layout.Geometry{K: 1, M: 1}
	discard := &stripe.Header{Seq: 7, Geometry: g, Shape: g.ShapeFor(0, 7), Ranges: []stripe.Range{{Count: 1, Kind: stripe.Discard}}}
	var seals []stripe.Seal
	var err error
	c.Go(func(f *Fiber) {
		seals, err = lease{c: c, volume: 1, epoch: 2}.copyTail(f, recovery.Plan{Tail: []recovery.Tail{{Header: discard}}}, nil, nil)
	})
	w.play()
	if err != nil || len(seals) != 2 || seals[0].Segment != 1 || seals[0].Count != 0 || seals[1].Segment != 2 || seals[1].Count != 1 {
		t.Errorf("seals %+v (%v), want segment 1 empty and segment 2 with one stripe", seals, err)
	}
	c.Kill()
	c.opts.Fibers.Close()
}
