package names

import (
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// maxFileBlocks is past the last block of any file.
const maxFileBlocks = files.MaxFileBytes / files.BlockSize

// commit records a file's changes, and gives it a new version.
func (s *State) commit(session files.Session, r *filespb.Commit, reply *filespb.Reply) syscall.Errno {
	in, errno := s.regular(files.Inode(r.GetInode()))
	switch {
	case errno != 0:
		return errno
	case in.writer != session:
		return syscall.ENOLCK
	case r.Size > files.MaxFileBytes:
		return syscall.EFBIG
	}
	before := in
	s.drop(&in, min(r.Keep, files.Blocks(r.Size)), maxFileBlocks)
	if errno := s.addAll(session, &in, r); errno != 0 {
		return errno
	}
	in.size = r.Size
	in.version = s.clock
	in.ctime = s.now
	if r.Ctime != nil {
		in.ctime = max(before.ctime, *r.Ctime)
	}
	if r.Mtime != nil {
		in.mtime = *r.Mtime
	}
	if r.Deferred != nil {
		in.set(r.Deferred.Unless(r.Former, in.mode&permissionBits, in.uid, in.gid))
	}
	if s.Cache {
		s.renew(&in, before.version, r.Stage)
	}
	s.putInode(&in)
	if r.Release {
		s.unlock(session, in.number)
	}
	reply.Attr = s.attr(&in)
	errno = s.enforceLimits(&before, &in)
	if errno == 0 {
		s.Books.Committed(session, in.number)
	}
	return errno
}

// enforceLimits refuses a commit that has grown a file or the index past a margin. A commit that frees space always
// succeeds, so that a full file system can be emptied. A cache makes room instead. The file system's size and the quotas
// refuse no commit, because the node has accepted its writes.
func (s *State) enforceLimits(before, after *inode) syscall.Errno {
	grows := after.extents > before.extents
	switch {
	case grows && after.extents > withMargin(files.MaxExtents):
		return syscall.EFBIG
	case s.Cache:
		s.evictToSize()
	case grows && uint64(s.tree.Bytes()) >= withMargin(files.MaxIndexBytes):
		return syscall.ENOSPC
	}
	return 0
}

// withMargin adds the margin for accepted writes to a limit at which nodes refuse new ones.
func withMargin(limit uint64) uint64 { return limit + limit/16 }

// addAll claims a commit's extents, and maps them. The caller stores the inode.
func (s *State) addAll(session files.Session, in *inode, r *filespb.Commit) syscall.Errno {
	claimed := map[files.VolumeNumber]uint64{} // blocks
	end := files.Blocks(r.Size)
	for _, x := range r.Extents {
		e := extent{x.GetBlock(), span{files.VolumeNumber(x.GetVolume()), files.Address(x.GetAddress()), x.GetCount()}, s.clock}
		if e.count == 0 || e.block > end || e.count > end-e.block {
			return syscall.EINVAL
		}
		if !s.claim(e.span) {
			return syscall.EIO
		}
		claimed[e.volume] += e.count
		s.drop(in, e.block, e.end())
		s.putExtent(in, e)
		in.blocks += e.count
		s.used += e.count
	}
	return s.addToVolumes(session, claimed, r.Positions)
}

// addToVolumes counts the blocks that a commit has claimed. The commit must say how far each of their volumes is flushed.
func (s *State) addToVolumes(session files.Session, claimed map[files.VolumeNumber]uint64, positions []*filespb.VolumePosition) syscall.Errno {
	for _, p := range positions {
		v, _ := s.volume(files.VolumeNumber(p.GetVolume()))
		if v.owner != session {
			return syscall.EIO
		}
		v.blocks += claimed[v.number]
		if flushed := (files.Position{Epoch: p.Epoch, Seq: p.Seq}); v.flushed.Before(flushed) {
			v.flushed = flushed
		}
		delete(claimed, v.number)
		s.putVolume(v)
	}
	if len(claimed) > 0 {
		return syscall.EINVAL
	}
	return 0
}

// putExtent adds an extent to a file, unless it is empty. The caller stores the inode.
func (s *State) putExtent(in *inode, e extent) {
	if e.count > 0 {
		s.put(extentKey(in.number, e.end()), e.encode())
		in.extents++
	}
}

// drop turns a range of a file's blocks into garbage. The caller stores the inode.
func (s *State) drop(in *inode, from, to uint64) {
	if in.extents == 0 {
		return
	}
	var overlapping []extent
	for e := range s.extentsFrom(in.number, from) {
		if e.block >= to {
			break
		}
		overlapping = append(overlapping, e)
	}
	for _, e := range overlapping {
		s.delete(extentKey(in.number, e.end()))
		in.extents--
		s.putExtent(in, e.clip(0, from))
		s.putExtent(in, e.clip(to, e.end()))

		d := dropped{span: e.clip(from, to).span, born: e.born, dead: s.clock}
		s.put(d.garbageKey(), d.encodeGarbage(in.number))
		in.blocks -= d.count
		s.used -= d.count
	}
}
