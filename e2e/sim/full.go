package sim

import (
	"fmt"

	"strake/client/simclient"
	"strake/e2e/sim/disk"
	"strake/e2e/sim/oracle"
	"strake/e2e/sim/workload"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/state/table"
)

// Nearly full cells and quotas: no write that fits is refused. A refusal is allowed during the faults, because
// they take devices and their space away. So the check comes when they have ended: it overwrites
// the volumes with more than the cell has room for.

const (
	// churnRooms is how much the check overwrites, as a multiple of the free room.
	churnRooms = 2
	// churnReserve is the space that the check does not count on, in bytes with parity. It covers open
	// segments, map pages, and the garbage that is not worth collecting.
	churnReserve = 4 << 20
)

// limitSpace leaves the volumes room for a few times their size, as if others had filled the cell,
// or by a quota.
func (s *Sim) limitSpace() {
	if !s.features.full && !s.features.quota {
		return
	}
	s.room = uint64(s.Between(2<<20, 8<<20)) + 3*uint64(s.Blocks)*layout.BlockSize*uint64(1+s.Rand.IntN(3))
	if s.features.full {
		s.filler = disk.Bytes - layout.ForData.Kept(disk.Bytes) - s.room/uint64(len(s.chunks))
		return
	}
	var batch table.Batch
	state.Tenants.Put(&batch, layout.DefaultTenant, state.Tenant{QuotaStored: s.room})
	rows, needs, _ := batch.Changes() // the record is valid
	s.meta.submit(state.UpdateTables{Rows: rows, Needs: needs}, func(r state.Result) {
		if r.Err != nil {
			s.Fail("set the quota: %v", r.Err)
		}
	})
}

// replaceLostDevices does what an operator must do in a full cell: writes that lack room wait for a server that is down
// until its devices are replaced.
func (s *Sim) replaceLostDevices() {
	for _, c := range s.chunks {
		if !c.lost || !s.features.full {
			continue
		}
		s.Rare("a lost device replaced in a full cell")
		s.meta.submit(state.ChangeDevices{Change: state.RemoveDevice, Devices: []layout.DeviceID{c.device}}, func(r state.Result) {
			if r.Err != nil {
				s.Fail("replace device %d: %v", c.device, r.Err)
			}
		})
	}
}

// freeRoom returns the space that is available for new data in a settled cell, in bytes with parity.
func (s *Sim) freeRoom() int64 {
	if s.features.quota {
		return int64(s.room) - int64(s.meta.view().Usage(layout.DefaultTenant).StoredBytes)
	}
	var fullest, devices int64
	for _, c := range s.chunks {
		if d, _ := s.meta.view().Device(c.device); !c.lost && d.State == state.DeviceUp {
			fullest, devices = max(fullest, int64(c.stored())), devices+1
		}
	}
	return devices * (int64(s.room)/int64(len(s.chunks)) - fullest)
}

// withParity returns the space, including parity, that the given bytes of a volume occupy in a settled cell.
func (s *Sim) withParity(id layout.VolumeID, bytes int64) int64 {
	v, _ := s.meta.view().Volume(id)
	k := int64(s.widest(v.Geometry))
	return bytes * (k + int64(v.Geometry.M)) / k
}

// cannotFit reports whether a full cell lacks the room for the given additional bytes of a volume. Each server has an
// equal share of the room, and a lost server's share is unavailable. A server takes at most one shard of
// each segment, however much it has free.
func (s *Sim) cannotFit(id layout.VolumeID, bytes int64) bool {
	v, _ := s.meta.view().Volume(id)
	share := int64(s.room) / int64(len(s.chunks))
	k := int64(s.widest(v.Geometry))
	shardBytes := (bytes + k - 1) / k
	var usable int64
	for _, c := range s.chunks {
		if !c.lost {
			free := share - int64(c.store.Usage().Reserved)
			usable += min(max(0, free), shardBytes)
		}
	}
	return s.features.full && s.withParity(id, bytes) > usable
}

// checkWhatFits overwrites one volume after the other, and leaves each open with its garbage. A
// volume takes part if a new copy of all its blocks fits.
func (s *Sim) checkWhatFits() {
	s.settle()
	left := s.freeRoom() - churnReserve
	var fit []*oracle.History
	for _, h := range s.heads() {
		left -= s.withParity(h.ID, int64(s.Blocks)*layout.BlockSize)
		if left >= 0 {
			fit = append(fit, h)
		}
	}
	if len(fit) == 0 || s.Err != nil {
		return
	}
	s.Rare("a nearly full cell overwritten")
	blocks := int(churnRooms * s.freeRoom() / 2 / layout.BlockSize / int64(len(fit)))
	s.asClient(simclient.Options{Owner: "checker", Clean: s.features.lazy()}, func(x *workload.Script) {
		for _, h := range fit {
			x.Overwrite(h, blocks)
		}
	})
	if s.Err != nil {
		s.Err = fmt.Errorf("%w; of %d KiB:%s", s.Err, s.room>>10, s.spaceText())
	}
}

// spaceText says what the volumes and the devices hold, in KiB.
func (s *Sim) spaceText() (text string) {
	s.meta.view().EachVolume(func(v *state.Volume) {
		text += fmt.Sprintf(" volume %d (%v, %d blocks, held to %d) stores %d, retired %d, unsealed %d;", v.ID, v.Geometry, s.Blocks,
			s.meta.view().FrozenSeq(v.ID), v.StoredBytes>>10, v.RetiredBytes>>10, v.ReservedBytes>>10)
	})
	for _, c := range s.chunks {
		if c.store != nil {
			text += fmt.Sprintf(" %d/%d", c.stored()>>10, c.store.Usage().Reserved>>10)
		}
	}
	return text
}
