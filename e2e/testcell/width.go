package testcell

import (
	"slices"

	"strake/proto/pb"
)

// NarrowWidth is the most segments that a writer has open without widening.
const NarrowWidth = 4

// WidthOf returns the most sealed data segments whose stripes are interleaved.
func WidthOf(segments []*pb.Segment) (width int) {
	list := slices.DeleteFunc(slices.Clone(segments), func(s *pb.Segment) bool { return s.Map || s.GetSeal().GetLastSeq() == 0 })
	for _, s := range list {
		open := 0
		for _, other := range list {
			if other.Seal.FirstSeq <= s.Seal.FirstSeq && s.Seal.FirstSeq <= other.Seal.LastSeq {
				open++
			}
		}
		width = max(width, open)
	}
	return width
}
