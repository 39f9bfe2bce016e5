package state

import (
	"cmp"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state/internal/catalog"
)

// SetVolumeQoS changes the default class and the rate limit of a volume and its snapshots.
type SetVolumeQoS struct {
	Volume     VolumeRef    `cbor:"2,keyasint,omitempty" since:"10"`
	Class      layout.Class `cbor:"3,keyasint,omitempty" since:"10"` // 0 means unchanged
	SetBytes   bool         `cbor:"4,keyasint,omitempty" since:"10"`
	LimitBytes int64        `cbor:"5,keyasint,omitempty" since:"10"`
	SetOps     bool         `cbor:"6,keyasint,omitempty" since:"10"`
	LimitOps   int64        `cbor:"7,keyasint,omitempty" since:"10"`
}

func (SetVolumeQoS) Type() Type           { return TypeSetVolumeQoS }
func (SetVolumeQoS) CommandID() CommandID { return 0 }
func (SetVolumeQoS) since() uint32        { return 10 }

func (c SetVolumeQoS) check() error {
	p := qos.Params{Limit: qos.Rate{Bytes: c.LimitBytes, Ops: c.LimitOps}}
	return cmp.Or(catalog.CheckRef(c.Volume, "set volume"), p.Check())
}

func (c SetVolumeQoS) apply(t *machine, r *Result) error {
	v, err := t.Resolve("", c.Volume)
	if err = cmp.Or(err, t.CheckClass("", c.Class)); err != nil {
		return err
	}
	if err := v.NotInFileSystem("limit the rate"); err != nil && (c.SetBytes || c.SetOps) {
		return err
	}
	for _, data := range t.DataVolumes(v.ID) {
		data.Class = cmp.Or(c.Class, data.Class)
		t.PutVolume(data)
	}
	was := *v
	v.Class = cmp.Or(c.Class, v.Class)
	if c.SetBytes {
		v.LimitBytes = c.LimitBytes
	}
	if c.SetOps {
		v.LimitOps = c.LimitOps
	}
	r.Volume, r.Repeat = v.ID, v.Class == was.Class && v.LimitBytes == was.LimitBytes && v.LimitOps == was.LimitOps
	if !r.Repeat {
		t.PutVolume(v)
		t.Last.VolumeQoS++
	}
	return nil
}
