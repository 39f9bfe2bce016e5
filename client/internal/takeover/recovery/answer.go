package recovery

import (
	"slices"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// State is the overall status of a shard's answer.
type State uint8

const (
	// Silent means that the shard did not answer, so it is not fenced either.
	Silent State = iota
	// Listed means that the shard is fenced and its store is intact: it has the right UUID, and its incarnation never
	// went back. If a stripe is not in its list, the shard never had that stripe.
	Listed
	// CannotTell means that the shard is fenced, but a stripe's absence from its list proves nothing. The causes are an
	// I/O error, a missing file, an unreadable index, a wiped or rolled back store, and a 'not here' reply.
	CannotTell
)

// Stripe is a shard's report on one stripe that it lists.
type Stripe struct {
	Seq    layout.Seq
	Header *stripe.Header // nil if unreadable; the stripe's state is then unknown
	Doubt  bool           // the header is readable but the unit is not, so the state is unknown
	Reason string         // why the state is unknown
}

// Shard is one shard's answer.
type Shard struct {
	Server  layout.ServerID
	Device  layout.DeviceID
	State   State
	Reason  string   // set for Silent and CannotTell
	Stripes []Stripe // ascending by seq; a CannotTell shard may list some too
}

// Segment is an unsealed data segment with its shards' answers.
type Segment struct {
	ID       layout.SegmentID
	Epoch    layout.Epoch
	Geometry layout.Geometry
	Shards   []Shard // k+m
}

// Sealed describes a sealed data segment: the inclusive range of its seqs, and its number of stripes.
type Sealed struct {
	First, Last layout.Seq
	Count       uint32 // Last-First+1 if the segment holds every seq in the range
}

// Below lists the segments and seqs that make up the decided part of the log. The shards' answers do not
// show them if a segment is blind, that is, may hold a stripe that no shard lists (R6 in doc.go).
type Below struct {
	Named  []layout.SegmentID // segments in which the newest root's map has live blocks
	Sealed []layout.Seq       // seqs above Covers that sealed segments hold, in any order
}

// holds reports whether the segment is certain to hold seq.
func (s Sealed) holds(seq layout.Seq) bool {
	return s.First <= seq && seq <= s.Last && s.Last-s.First+1 == layout.Seq(s.Count)
}

// Input is everything that a decision depends on.
type Input struct {
	LastCut  layout.Seq // the log stands up to here, according to a cut, the newest root, a live seal or a snapshot
	Covers   layout.Seq // seqs up to here may be in segments that this Input does not list; at most LastCut
	Sealed   []Sealed   // data segments that hold seqs above Covers, any order
	Flushed  layout.Seq // highest flushed seq known from elsewhere (sealed segments' headers), else 0
	Segments []Segment  // every unsealed data segment of older epochs, empty ones too
	// Restored says that segments may be missing because a metadata restore forgot them. A header may report their
	// stripes as flushed, so only Flushed and the decided part must stand, and R7 does not apply.
	Restored bool
	// Accept is set when an operator accepts the loss of whatever cannot be decided above this seq.
	Accept *layout.Seq
	// Below is required if Accept is set and the input is Blind.
	Below Below
}

// Blind reports whether some segment may hold a stripe that no answer shows (R6).
func (in Input) Blind() bool { return len(blind(in.Segments)) > 0 }

// SilentServers returns the servers that did not answer for some shard, in ascending order.
func (in Input) SilentServers() (list []layout.ServerID) {
	for _, s := range in.Segments {
		for _, shard := range s.Shards {
			if shard.State == Silent {
				list = append(list, shard.Server)
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}
