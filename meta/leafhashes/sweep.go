package leafhashes

import (
	"context"

	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
)

// sweptVolumes is how many volumes one sweep examines.
const sweptVolumes = 256

// Sweeper deletes the hashes of volumes without snapshots. It is not safe for concurrent use.
type Sweeper struct {
	Store *consensus.Store

	next layout.VolumeID // the family at which the next sweep begins
}

// Sweep deletes a bounded number of unused hashes. The next call continues where it stopped.
func (s *Sweeper) Sweep(ctx context.Context) error {
	unused := s.unusedKeys(s.Store.View())
	if len(unused) == 0 {
		return nil
	}
	return s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		for _, key := range unused {
			rows.Delete(tx, key)
		}
		return nil
	})
}

func (s *Sweeper) unusedKeys(view *state.View) (keys []string) {
	for range sweptVolumes {
		s.next = firstFamily(view, s.next)
		if s.next == 0 {
			break
		}
		if view.CountSnapshots(s.next) == 0 {
			for key := range rows.All(view, prefixOf(s.next)) {
				if len(keys) == state.MaxPage {
					return keys
				}
				keys = append(keys, key)
			}
		}
		s.next++
	}
	return keys
}

// firstFamily returns the lowest family with rows that is not below from, or 0.
func firstFamily(view *state.View, from layout.VolumeID) layout.VolumeID {
	for _, r := range rows.From(view, "", prefixOf(from)) {
		return r.Family
	}
	return 0
}
