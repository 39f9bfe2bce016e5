package state

import (
	"cmp"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

// SetGeometry changes the geometry for a volume's new segments. The change also applies to its former
// branches and to a file system's data volumes. Garbage collection then rewrites the existing segments.
type SetGeometry struct {
	Volume     VolumeRef `cbor:"2,keyasint,omitempty" since:"10"`
	K          uint8     `cbor:"3,keyasint,omitempty" since:"10"`
	M          uint8     `cbor:"4,keyasint,omitempty" since:"10"`
	Overcommit bool      `cbor:"5,keyasint,omitempty" since:"10"`
}

// GeometryChanged is the event of SetGeometry.
type GeometryChanged struct {
	Volume   layout.VolumeID
	Old, New layout.Geometry
}

func (GeometryChanged) event() {}

func (SetGeometry) Type() Type           { return TypeSetGeometry }
func (SetGeometry) CommandID() CommandID { return 0 }
func (SetGeometry) since() uint32        { return 10 }

func (c SetGeometry) check() error {
	if g := (layout.Geometry{K: c.K, M: c.M}); !g.Valid() {
		return errs.New(errs.InvalidArgument, "", "geometry %v", g).WithHint("k is 1 to %d, m is 1 to %d", layout.MaxData, layout.MaxParity)
	}
	return catalog.CheckRef(c.Volume, "")
}

// apply also accepts the ID of a volume that is removed, or purged but still needed, because such a volume
// may block a drain.
func (c SetGeometry) apply(t *machine, r *Result) (err error) {
	v, g := t.Volume(c.Volume.ID), layout.Geometry{K: c.K, M: c.M}
	if v == nil {
		if v, err = t.Resolve("", c.Volume); err != nil {
			return err
		}
	}
	if v.IsData() {
		return v.NotInFileSystem("")
	}
	if v.Geometry != g {
		_, err = t.GeometryFor("", g, v.Tier)
		if !c.Overcommit && g.Shards()*int(v.Geometry.K) > v.Geometry.Shards()*int(g.K) {
			err = cmp.Or(err, t.CheckCapacity("", v.QuotaBytes(), g, v.Tier))
		}
		if err != nil {
			return err
		}
		r.emit(GeometryChanged{Volume: v.ID, Old: v.Geometry, New: g})
	}
	r.Volume = v.ID
	t.SetGeometry(v, g)
	return nil
}
