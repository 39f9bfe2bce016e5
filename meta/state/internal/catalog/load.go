package catalog

import "strake/meta/state/internal/index"

// SegmentLoader is a faster PutSegment for tables that have no segments yet.
type SegmentLoader struct {
	t                  *Tables
	byVolume, byDevice *index.Loader
}

// LoadSegments returns a SegmentLoader. The tables are incomplete until its Flush.
func (t *Tables) LoadSegments() *SegmentLoader {
	return &SegmentLoader{t, t.ByVolume.Loader(), t.byDevice.Loader()}
}

// Put records a segment whose id is above all others; record is what it was unpacked from.
func (l *SegmentLoader) Put(s *Segment, record string, v *Volume) {
	l.t.Segments.Load(s.ID, record)
	l.t.indexSegment(s, v)
	l.byVolume.Add(uint64(s.Volume), uint64(s.ID))
	for _, p := range s.Placements {
		l.byDevice.Add(uint64(p.Device), uint64(s.ID))
	}
}

// Flush completes the tables.
func (l *SegmentLoader) Flush() {
	l.byVolume.Flush()
	l.byDevice.Flush()
}
