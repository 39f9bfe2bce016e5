package state

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
)

// MaxBadParity limits the segments with wrong parity that a volume's record lists. The
// remedy applies to the whole volume, so more would add nothing.
const MaxBadParity = 64

// MarkBadParity records that a deep scrub found parity in a segment that matches its
// checksums but is not the encoding of the data. No repair undoes that: the mark lasts as
// long as the segment. A segment that is gone is ignored.
type MarkBadParity struct {
	ID      CommandID        `cbor:"1,keyasint,omitempty" since:"8"`
	Segment layout.SegmentID `cbor:"2,keyasint,omitempty" since:"8"`
}

// Type, CommandID and request: see Command.
func (c MarkBadParity) Type() Type           { return TypeMarkBadParity }
func (c MarkBadParity) CommandID() CommandID { return c.ID }
func (c MarkBadParity) request() Command     { return c }
func (c MarkBadParity) since() uint32        { return 8 }

func (c MarkBadParity) check() error {
	if c.Segment == 0 {
		return errs.New(errs.InvalidArgument, "mark bad parity", "no segment")
	}
	return nil
}

func (c MarkBadParity) apply(t *tables, _ *Result) error {
	s := t.segment(c.Segment)
	if s == nil || s.State != Finalized {
		return nil
	}
	v := t.volume(s.Volume)
	list := slices.DeleteFunc(slices.Clone(v.BadParity), func(id layout.SegmentID) bool { return id == s.ID || t.segment(id) == nil })
	list = append(list, s.ID)
	v.BadParity = list[max(0, len(list)-MaxBadParity):]
	t.putVolume(v)
	return nil
}

// BadParity finds the segments with wrong parity that are still needed, in the time of the
// cell's volumes.
func (v *View) BadParity() LostSegments {
	l := LostSegments{v, map[layout.VolumeID][]*Segment{}}
	v.t.volumes.Scan(func(id layout.VolumeID, vol *Volume) bool {
		for _, bad := range slices.Sorted(slices.Values(vol.BadParity)) {
			if s := v.t.segment(bad); s != nil && s.Volume == id && v.Needed(s) {
				l.by[id] = append(l.by[id], s)
			}
		}
		return true
	})
	return l
}
