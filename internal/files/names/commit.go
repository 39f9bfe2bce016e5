package names

import (
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// lock gives a session a file's lock. The caller stores the inode.
func (s *State) lock(session uint64, in *inode) {
	if in.writer = session; s.Cache {
		in.stage = hiddenWriting
	}
	s.put(pack(locks, session, in.number), pack("", s.clock))
}

// unlock releases a lock. A file that is still hidden will never be complete, and is removed.
func (s *State) unlock(session, number uint64) {
	s.delete(pack(locks, session, number))
	switch in, errno := s.inode(number); {
	case errno != 0:
	case in.stage != visible:
		s.unlinkCached(&in)
	default:
		in.writer = 0
		s.putInode(&in)
	}
}

// holderOf describes the session that has a file's lock.
func (v *View) holderOf(in *inode) *filespb.LockHolder {
	holder := &filespb.LockHolder{Session: in.writer}
	holder.Owner, _ = v.tree.Get(pack(sessions, in.writer))
	since, _ := v.tree.Get(pack(locks, in.writer, in.number))
	unpack(since, &holder.Since)
	return holder
}

func (s *State) openForWriting(session uint64, r *filespb.Open, reply *filespb.Reply) syscall.Errno {
	in, errno := s.regular(r.GetInode())
	if errno != 0 {
		return errno
	}
	if in.writer != 0 && in.writer != session {
		reply.Holder = s.holderOf(&in)
		return syscall.EBUSY
	}
	if s.Cache && in.stage == visible {
		s.renumber(&in, r.Truncate)
	}
	s.lock(session, &in)
	s.putInode(&in)
	reply.Attr = in.attr()
	s.addExtents(in.number, reply)
	return 0
}

func (s *State) commit(session uint64, r *filespb.Commit, reply *filespb.Reply) syscall.Errno {
	in, errno := s.regular(r.GetInode())
	switch {
	case errno != 0:
		return errno
	case in.writer != session:
		return syscall.ENOLCK
	case r.Size > files.MaxFileBytes:
		return syscall.EFBIG
	}
	before := in
	s.drop(&in, min(r.Keep, files.Blocks(r.Size)), files.MaxFileBytes/files.BlockSize)
	if errno := s.addAll(session, &in, r); errno != 0 {
		return errno
	}
	in.size, in.version, in.ctime = r.Size, s.clock, s.now
	if r.Mtime != nil {
		in.mtime = uint64(*r.Mtime)
	}
	if s.Cache {
		s.renew(&in, before.version, r.Stage)
	}
	s.putInode(&in)
	switch {
	case in.extents > files.MaxExtents:
		return syscall.EFBIG
	case s.Cache:
		s.evictToSize()
	case in.blocks > before.blocks && s.used > s.Bytes/files.BlockSize, in.extents > before.extents && s.tree.Bytes() >= files.MaxIndexBytes:
		return syscall.ENOSPC
	}
	reply.Attr = in.attr()
	return 0
}

// addAll claims a commit's extents, and maps them.
func (s *State) addAll(session uint64, in *inode, r *filespb.Commit) syscall.Errno {
	claimed, end := map[uint64]uint64{}, files.Blocks(r.Size)
	for _, x := range r.Extents {
		e := extent{x.GetBlock(), x.GetCount(), x.GetVolume(), x.GetAddress(), s.clock}
		if e.count == 0 || e.block > end || e.count > end-e.block {
			return syscall.EINVAL
		}
		if s.takeUnclaimed(e.volume, e.address, e.count, nil) != e.count {
			return syscall.EIO
		}
		claimed[e.volume] += e.count
		s.drop(in, e.block, e.end())
		s.putExtent(in, e)
		in.blocks, s.used = in.blocks+e.count, s.used+e.count
	}
	for _, p := range r.Positions {
		v, _ := s.volume(p.GetVolume())
		if v.owner != session {
			return syscall.EIO
		}
		if v.blocks += claimed[v.number]; p.Seq > v.seq {
			v.epoch, v.seq = p.Epoch, p.Seq
		}
		delete(claimed, v.number)
		s.putVolume(v)
	}
	if len(claimed) > 0 {
		return syscall.EINVAL
	}
	return 0
}

func (s *State) putExtent(in *inode, e extent) {
	if e.count > 0 {
		s.put(pack(extents, in.number, e.end()), pack("", e.count, e.volume, e.address, e.born))
		in.extents++
	}
}

// drop turns a range of a file's blocks into garbage. The caller stores the inode.
func (s *State) drop(in *inode, from, to uint64) {
	if in.extents == 0 {
		return
	}
	var hit []extent
	for e := range s.extentsFrom(in.number, from) {
		if e.block >= to {
			break
		}
		hit = append(hit, e)
	}
	for _, e := range hit {
		s.delete(pack(extents, in.number, e.end()))
		in.extents--
		s.putExtent(in, e.clip(0, from))
		s.putExtent(in, e.clip(to, e.end()))
		e = e.clip(from, to)
		s.put(pack(garbage, s.clock, e.volume, e.address), pack("", e.count, e.born, in.number))
		in.blocks, s.used = in.blocks-e.count, s.used-e.count
	}
}
