package fusemount

import (
	"slices"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// maxTakeovers is how many processes try to answer a request. The request itself may be what crashed them.
const maxTakeovers = 2

// repeatable lists the kinds of requests that do no harm if they are served twice.
var repeatable = []uint32{
	opLookup, opGetAttr, opStatx, opReadlink, opAccess, opStatFs, opGetXattr, opListXattr,
	opOpen, opRead, opLseek, opPoll, opFlush, opFsync, opRelease, opGetLk, opSetLk, opSetLkw,
	opOpenDir, opReadDir, opReadDirPlus, opFsyncDir, opReleaseDir, opFallocate,
}

// mayRepeat reports whether the request in a slot (slots.go) can be served again after a takeover.
//
// Repeating a write is safe, because a file system recognizes a repeated append by its request number.
func (s slot) mayRepeat() bool {
	switch opcode := copyOf[fuse.InHeader](s.request()).Opcode; opcode {
	case opWrite:
		return !isWriteBack(s.request())
	case opSetAttr:
		const ftruncate = fuse.FATTR_FH | fuse.FATTR_SIZE
		return copyOf[fuse.SetAttrIn](s.request()).Valid&ftruncate == ftruncate
	default:
		return slices.Contains(repeatable, opcode)
	}
}

// releasing returns the handles whose release is in a slot. No server may be running.
func (s *slots) releasing() map[uint64]bool {
	handles := map[uint64]bool{}
	for index := initSlot + 1; index < slotCount; index++ {
		if request := s.at(index).request(); len(request) > 0 && copyOf[fuse.InHeader](request).Opcode == opRelease {
			handles[copyOf[fuse.ReleaseIn](request).Fh] = true
		}
	}
	return handles
}

// WasReleasing reports whether the last process ended while it released a handle, which no program has any more.
// It must follow ServeInterim.
func (c *Connection) WasReleasing(handle uint64) bool { return c.releasing[handle] }

// answerAgain is like answer, for a request that an earlier process, or this one before a pause, may have
// begun to serve.
func (s *server) answerAgain(from slot) (answered bool) {
	header := copyOf[fuse.InHeader](from.request())
	if header.Opcode == opInterrupt || !s.kernel.awaits(header.Unique) {
		return true
	}
	request, takeovers := s.slots.whole(from), from.countTakeover()
	if request != nil && takeovers <= maxTakeovers && from.mayRepeat() {
		return s.answer(request)
	}
	s.log.Warn("a request fails because the mount's process ended while serving it", "opcode", header.Opcode, "pid", header.Pid)
	s.kernel.reply(header.Unique, fuse.EIO)
	return true
}
