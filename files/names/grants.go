package names

import (
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

const (
	// grantBlocks is the size of a grant: 16 GiB.
	grantBlocks = 1 << 22
	// volumeBlocks is the number of addresses in a data volume. None is used twice.
	volumeBlocks = files.DataVolumeBytes / files.BlockSize
)

func (v *View) owns(session files.Session, number files.VolumeNumber) bool {
	vol, _ := v.volume(number)
	return vol.owner == session
}

// grant gives a session fresh addresses: in the volume that it asks for if that is possible, and otherwise in another.
func (s *State) grant(session files.Session, wanted files.VolumeNumber, reply *filespb.Reply) syscall.Errno {
	v, _ := s.volume(wanted)
	if v.owner != session || v.next >= volumeBlocks || s.Unfit[wanted] {
		free, ok := s.freeVolume()
		if !ok {
			return syscall.ENOSPC
		}
		v = free
	}
	granted := span{v.number, v.next, grantBlocks}
	s.put(unclaimedKey(v.number, granted.limit()), encodeUnclaimed(granted.address))
	s.put(grantKey(session, v.number), encodeClock(s.clock))
	v.owner = session
	v.next = granted.limit()
	s.putVolume(v)
	reply.Ranges = []*filespb.Range{granted.message()}
	return 0
}

// freeVolume returns a volume that has addresses left and no owner, or else a new one.
func (s *State) freeVolume() (_ volume, ok bool) {
	count := 0
	for key, value := range s.tree.From(volumes, "") {
		v := volumeOf(key, value)
		usable := !v.retired && v.next < volumeBlocks && !s.Unfit[v.number]
		if usable && v.owner == 0 && !s.Cleaning[v.number] {
			return v, true
		}
		count++
	}
	s.lastVolume++
	return volume{number: s.lastVolume}, count < files.MaxVolumes
}

// releaseVolume takes a volume from its owner. The owner may have written any address that it has not claimed.
func (s *State) releaseVolume(session files.Session, number files.VolumeNumber) {
	v, _ := s.volume(number)
	s.abandon(span{number, 0, uint64(v.next)})
	s.delete(grantKey(session, number))
	v.owner = 0
	s.putVolume(v)
}

// abandon queues the unclaimed addresses in a span for discarding.
func (s *State) abandon(within span) {
	s.takeUnclaimed(within, s.discard)
}

func (s *State) discard(unneeded span) { s.put(unneeded.discardKey(), unneeded.encodeDiscard()) }

// claim takes the addresses of a span for an extent. It reports whether all of them were unclaimed.
func (s *State) claim(wanted span) bool {
	var taken uint64
	s.takeUnclaimed(wanted, func(part span) { taken += part.count })
	return taken == wanted.count
}

// takeUnclaimed removes the unclaimed addresses within a span from their rows, and passes each run of them to visit.
func (s *State) takeUnclaimed(within span, visit func(span)) {
	number := within.volume
	from, to := within.address, within.address.Plus(min(within.count, volumeBlocks))
	for from < to {
		next := s.rows(unclaimedPrefix(number), unclaimedKey(number, from+1), 1)
		if len(next) == 0 {
			return
		}
		row := next[0]
		_, start, end := unclaimedOf(row.Key, row.Value)
		overlaps := start < min(to, end) && from < end
		if !overlaps {
			return
		}
		// The parts of the row after and before the span stay unclaimed.
		if to < end {
			s.put(row.Key, encodeUnclaimed(to))
		} else {
			s.delete(row.Key)
		}
		if start < from {
			s.put(unclaimedKey(number, from), encodeUnclaimed(start))
		}
		start, end = max(start, from), min(end, to)
		visit(span{number, start, uint64(end - start)})
		from = end
	}
}
