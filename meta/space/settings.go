package space

import (
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// VolumeSettings holds the settings of the volumes that have any, under [Key].
const VolumeSettings table.Table[Settings] = "volume-space"

// Settings say which space a volume may take that others may not.
type Settings struct {
	// Tenant and Name identify the volume, because a rollback changes its ID.
	Tenant string `cbor:"1,keyasint,omitempty" since:"10"`
	Name   string `cbor:"2,keyasint,omitempty" since:"10"`
	// Reserved sets aside space for the volume's whole size, which other volumes cannot use.
	Reserved bool `cbor:"3,keyasint,omitempty" since:"10"`
	// EmergencyUntil is the Unix time until which the volume may use the emergency reserve.
	EmergencyUntil int64 `cbor:"4,keyasint,omitempty" since:"10"`
	// EmergencyAll releases the whole emergency reserve, instead of the first part.
	EmergencyAll bool `cbor:"5,keyasint,omitempty" since:"10"`
}

// Key returns a volume's key in VolumeSettings. A rollback keeps it, and a new volume of the same name gets
// a different key.
func Key(v *state.Volume) string { return fmt.Sprintf("%020d", uint64(v.FamilyID())) }

// Emergency reports whether the volume may use the emergency reserve.
func (s Settings) Emergency(now time.Time) bool { return now.Unix() < s.EmergencyUntil }

// Reservation returns the bytes that are kept for a volume of a size: its data, its parity, and an
// eighth more, in which garbage collection works.
func Reservation(size uint64, g layout.Geometry) uint64 {
	stored := size / uint64(g.K) * uint64(g.Shards())
	return stored + slack(stored)
}

// slack is the room for garbage and map pages that comes with a reservation or a quota.
func slack(bytes uint64) uint64 { return bytes/8 + 8<<20 }

// Rename makes a volume's settings follow it to a new name.
func Rename(tx *consensus.Tx, v *state.Volume, name string) {
	if s, ok := VolumeSettings.Get(tx, Key(v)); ok {
		s.Name = name
		VolumeSettings.Put(tx, Key(v), s)
	}
}
