package recovery

import (
	"cmp"
	"slices"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// Cut limits replay: from epochs older than Before, it takes only the stripes up to Seq.
type Cut struct {
	Before layout.Epoch
	Seq    layout.Seq
}

// Replay returns the stripes to map, ascending by seq. It drops those beyond the cuts. Of several copies of a seq it
// keeps the one from the latest epoch, and then from the latest segment. headers must be those that seals list, or that
// live segments list up to the flushed seq. Replay sorts them in place and returns a prefix.
func Replay(headers []*stripe.Header, cuts []Cut) []*stripe.Header {
	headers = slices.DeleteFunc(headers, func(h *stripe.Header) bool { return beyond(h, cuts) })
	slices.SortFunc(headers, func(a, b *stripe.Header) int {
		return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(b.Segment, a.Segment))
	})
	return slices.CompactFunc(headers, func(a, b *stripe.Header) bool { return a.Seq == b.Seq })
}

// LastOf returns each segment's last seq among the stripes of a replayed log in the range (after, upTo].
func LastOf(log []*stripe.Header, after, upTo layout.Seq) map[layout.SegmentID]layout.Seq {
	last := map[layout.SegmentID]layout.Seq{}
	for _, h := range log { // ascending
		if h.Seq > after && h.Seq <= upTo {
			last[h.Segment] = h.Seq
		}
	}
	return last
}

// beyond reports whether recovery cut the stripe off.
func beyond(h *stripe.Header, cuts []Cut) bool {
	for _, c := range cuts {
		if h.Epoch < c.Before && h.Seq > c.Seq {
			return true
		}
	}
	return false
}

// later reports whether replay prefers copy a to copy b of the same seq.
func later(a, b *stripe.Header) bool {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Segment, b.Segment)) > 0
}
