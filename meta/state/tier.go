package state

import (
	"cmp"

	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
)

// MoveVolume sets the tier of a volume and its snapshots. The leader then moves their shards.
type MoveVolume struct {
	Volume     VolumeRef   `cbor:"2,keyasint,omitempty" since:"9"`
	Tier       layout.Tier `cbor:"3,keyasint,omitempty" since:"9"`
	Overcommit bool        `cbor:"4,keyasint,omitempty" since:"9"` // allows a size beyond the tier's capacity
}

func (MoveVolume) Type() Type           { return TypeMoveVolume }
func (MoveVolume) CommandID() CommandID { return 0 }
func (MoveVolume) since() uint32        { return 9 }

func (c MoveVolume) check() error {
	return cmp.Or(catalog.CheckRef(c.Volume, "move volume"), catalog.CheckTier("move volume", c.Tier))
}

func (c MoveVolume) apply(t *machine, r *Result) (err error) {
	r.Volume, err = t.SetTier(c.Volume, c.Tier, c.Overcommit)
	return err
}
