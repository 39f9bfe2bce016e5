package names

import (
	"strings"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

const (
	maxOwner = 200 // bytes
	// grantBlocks is the size of a grant: 16 GiB.
	grantBlocks  = 1 << 22
	volumeBlocks = files.DataVolumeBytes / files.BlockSize
	// maxDiscards bounds the ranges that are handed out at once.
	maxDiscards = 8192
)

func (s *State) openSession(r *filespb.OpenNodeSession, reply *filespb.Reply) syscall.Errno {
	if len(s.rows(sessions, "", files.MaxNodes)) == files.MaxNodes {
		return syscall.EUSERS
	}
	reply.Session = s.clock
	s.put(pack(sessions, s.clock), strings.ToValidUTF8(r.GetOwner()[:min(len(r.GetOwner()), maxOwner)], ""))
	if _, ok := s.tree.Get(pack(inodes, files.RootInode)); !ok {
		s.touch(files.RootInode)
	}
	return 0
}

// Expire ends a session.
func (s *State) Expire(session uint64, now int64) {
	s.now = uint64(now)
	s.do(func() { s.endSession(session) })
}

func (s *State) endSession(session uint64) {
	s.releaseUnlisted(session, &filespb.NodeHeartbeat{Seen: s.clock})
	for _, row := range s.rows(pack(replies, session), "", all) {
		s.delete(row.Key)
	}
	s.delete(pack(sessions, session))
}

func (s *State) heartbeat(session uint64, r *filespb.NodeHeartbeat, reply *filespb.Reply) {
	for _, x := range r.GetDiscarded() {
		s.delete(pack(discards, x.GetVolume(), x.GetAddress()))
	}
	for _, x := range r.GetAbandoned() {
		if v, _ := s.volume(x.GetVolume()); v.owner == session {
			s.abandon(v.number, x.Address, x.Count)
		}
	}
	s.releaseUnlisted(session, r)
	for _, number := range r.GetVolumes() {
		if v, _ := s.volume(number); r.WantsGarbage && v.owner == session && len(reply.Ranges) == 0 {
			reply.Ranges = s.Discards(number)
		}
	}
}

// releaseUnlisted releases the locks and volumes that a session had at the heartbeat's clock, and no longer lists.
func (s *State) releaseUnlisted(session uint64, r *filespb.NodeHeartbeat) {
	for _, number := range s.unlisted(pack(locks, session), r.GetLocks(), r.GetSeen()) {
		s.unlock(session, number)
	}
	for _, number := range s.unlisted(pack(grants, session), r.GetVolumes(), r.GetSeen()) {
		v, _ := s.volume(number)
		s.abandon(number, 0, v.next)
		s.delete(pack(grants, session, number))
		v.owner = 0
		s.putVolume(v)
	}
}

func (v *View) unlisted(prefix string, list []uint64, seen uint64) (numbers []uint64) {
	listed := make(map[uint64]bool, len(list))
	for _, number := range list {
		listed[number] = true
	}
	for key, value := range v.tree.From(prefix, "") {
		var number, since uint64
		unpack(key[len(prefix):], &number)
		if unpack(value, &since); since <= seen && !listed[number] {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

func (s *State) grant(session, number uint64, reply *filespb.Reply) syscall.Errno {
	v, _ := s.volume(number)
	if v.owner != session || v.next >= volumeBlocks || s.Unfit[number] {
		var ok bool
		if v, ok = s.freeVolume(); !ok {
			return syscall.ENOSPC
		}
	}
	reply.Ranges = []*filespb.Range{{Volume: v.number, Address: v.next, Count: grantBlocks}}
	s.put(pack(unclaimed, v.number, v.next+grantBlocks), pack("", v.next))
	s.put(pack(grants, session, v.number), pack("", s.clock))
	v.owner, v.next = session, v.next+grantBlocks
	s.putVolume(v)
	return 0
}

// freeVolume returns a volume that has addresses left and no owner, or else a new one.
func (s *State) freeVolume() (v volume, ok bool) {
	count := 0
	for key, value := range s.tree.From(volumes, "") {
		v = volumeOf(key, value)
		if v.owner == 0 && v.retired == 0 && v.next < volumeBlocks && !s.Cleaning[v.number] && !s.Unfit[v.number] {
			return v, true
		}
		count++
	}
	s.lastVolume++
	return volume{number: s.lastVolume}, count < files.MaxVolumes
}

// takeUnclaimed removes the unclaimed addresses in a range, and returns their number. visit, if not nil, gets each run.
func (s *State) takeUnclaimed(volume, from, count uint64, visit func(from, count uint64)) (taken uint64) {
	prefix, to := pack(unclaimed, volume), from+min(count, volumeBlocks)
	for from < to {
		row := s.rows(prefix, pack(prefix, from+1), 1)
		if len(row) == 0 {
			break
		}
		var start, end uint64
		unpack(row[0].Key[len(prefix):], &end)
		if unpack(row[0].Value, &start); start >= min(to, end) || end <= from {
			break
		}
		if to < end {
			s.put(row[0].Key, pack("", to))
		} else {
			s.delete(row[0].Key)
		}
		if start < from {
			s.put(pack(prefix, from), pack("", start))
		}
		start, from = max(start, from), min(end, to)
		if taken += from - start; visit != nil {
			visit(start, from-start)
		}
	}
	return taken
}

// abandon has the unclaimed addresses in a range discarded.
func (s *State) abandon(volume, from, count uint64) {
	s.takeUnclaimed(volume, from, count, func(from, count uint64) { s.put(pack(discards, volume, from), pack("", count)) })
}
