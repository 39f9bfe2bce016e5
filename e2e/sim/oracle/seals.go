package oracle

import (
	"reflect"

	"strake/internal/layout"
	"strake/meta/state"
)

// Seals are immutable: a seal never changes, and a sealed segment is never reopened.

// sealing records how a segment was sealed.
type sealing struct {
	seal  state.Seal
	live  bool // by its own writer, not by a recovery
	isMap bool
}

func (o *Oracle) noteSeal(v *state.View, id layout.SegmentID, live bool) {
	g, _ := v.Segment(id)
	o.Note("sealed", uint64(id), uint64(g.Seal.First), uint64(g.Seal.Last), uint64(g.Seal.Count))
	if was := o.sealed[id]; was != nil {
		o.Fail("frozen: segment %d is sealed twice", id)
	}
	o.sealed[id] = &sealing{g.Seal, live, g.Map}
	vol, _ := v.Volume(g.Volume)
	if h := o.Volume(g.Volume); live && !g.Map && g.Seal.Last > h.writer(g.Epoch).flushed && vol.Epoch == g.Epoch && h.Writers[g.Epoch].opened {
		o.Fail("frozen: segment %d is sealed live up to seq %d, flushed is %d", id, g.Seal.Last, h.writer(g.Epoch).flushed)
	}
}

// CheckSeals checks that no seal has changed since it was recorded.
func (o *Oracle) CheckSeals(v *state.View) {
	for _, id := range sortedIDs(o.sealed) {
		g, ok := v.Segment(id)
		if !ok || g.State == state.Dropped {
			continue
		}
		if g.Unsealed() || !reflect.DeepEqual(g.Seal, o.sealed[id].seal) {
			o.Fail("frozen: segment %d was sealed at seq %d, and is %v at seq %d", id, o.sealed[id].seal.Last, g.State, g.Seal.Last)
		}
	}
}
