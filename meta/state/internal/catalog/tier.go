package catalog

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// CheckTier refuses a tier that does not exist.
func CheckTier(op string, tier layout.Tier) error {
	if !tier.Valid() {
		return errs.New(errs.InvalidArgument, op, "unknown tier %d", tier)
	}
	return nil
}

// tiered reports whether any device that is not dead is outside the hot tier.
func (t *Tables) tiered() (found bool) {
	t.Devices.Scan(func(_ layout.DeviceID, d *Device) bool {
		found = d.Tier != layout.Hot && d.State != DeviceDead
		return !found
	})
	return found
}

// Tiered reports whether any device that is not dead is outside the hot tier.
func (v *View) Tiered() bool { return v.t.tiered() }

// tierName names a tier in messages. In a cell of hot devices, the hot tier is the cell.
func (t *Tables) tierName(tier layout.Tier) string {
	if tier == layout.Hot && !t.tiered() {
		return "the cell"
	}
	return "the " + tier.String() + " tier"
}

// family lists a volume and the branches that it had before rollbacks, which hold its
// older snapshots.
func (t *Tables) family(of *Volume) (list []layout.VolumeID) {
	t.Volumes.Scan(func(id layout.VolumeID, v *Volume) bool {
		if v.FamilyID() == of.FamilyID() {
			list = append(list, id)
		}
		return true
	})
	return list
}

// SetTier assigns a volume's family to a tier that can hold it.
func (t *Tables) SetTier(ref VolumeRef, tier layout.Tier, overcommit bool) (layout.VolumeID, error) {
	v, err := t.Resolve("move volume", ref)
	if err != nil {
		return 0, err
	}
	if v.Tier == tier {
		return v.ID, nil
	}
	op := "move volume " + v.FullName()
	if _, err := t.GeometryFor(op, v.Geometry, tier); err != nil {
		return 0, err
	}
	if err := t.CheckCapacity(op, v.QuotaBytes(), v.Geometry, tier); err != nil && !overcommit {
		return 0, err
	}
	for _, data := range t.DataVolumes(v.ID) {
		data.Tier = tier
		t.PutVolume(data)
	}
	for _, id := range t.family(v) {
		branch := t.Volume(id)
		branch.Tier = tier
		t.PutVolume(branch)
	}
	return v.ID, nil
}

// OffTier returns a segment's shards that are on devices outside a tier.
func (v *View) OffTier(s *Segment, tier layout.Tier) (shards layout.Mask) {
	for i, p := range s.Placements {
		if d, ok := v.t.Devices.Get(p.Device); ok && d.Tier != tier {
			shards = shards.With(layout.ShardIndex(i))
		}
	}
	return shards
}

// BytesOffTier returns how much of the sealed data of a volume and its snapshots has yet to
// move to the volume's tier. It visits all their segments, unless the cell has one tier.
func (v *View) BytesOffTier(of *Volume) (bytes uint64) {
	if of.Tier == layout.Hot && !v.Tiered() {
		return 0
	}
	for _, id := range v.t.family(of) {
		for s := range v.AllOfVolume(id) {
			if s.Unsealed() || !v.Needed(s) {
				continue
			}
			for m := v.OffTier(s, of.Tier); m != 0; m &= m - 1 {
				i, _ := m.Nth(0)
				bytes += uint64(max(s.Seal.Shards[i].Length, layout.BlockSize))
			}
		}
	}
	return bytes
}

// VolumeIDs lists all volumes that may have segments, including removed ones and former branches.
func (v *View) VolumeIDs() (list []layout.VolumeID) {
	v.t.Volumes.Scan(func(id layout.VolumeID, _ *Volume) bool {
		list = append(list, id)
		return true
	})
	return list
}
