package fusemount

import (
	"runtime/debug"
	"sync"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// The kinds of requests that the server tells apart.
const (
	opLookup      = 1
	opForget      = 2
	opGetAttr     = 3
	opSetAttr     = 4
	opReadlink    = 5
	opOpen        = 14
	opRead        = 15
	opWrite       = 16
	opStatFs      = 17
	opRelease     = 18
	opFsync       = 20
	opGetXattr    = 22
	opListXattr   = 23
	opFlush       = 25
	opOpenDir     = 27
	opReadDir     = 28
	opReleaseDir  = 29
	opFsyncDir    = 30
	opGetLk       = 31
	opSetLk       = 32
	opSetLkw      = 33
	opAccess      = 34
	opInterrupt   = 36
	opIoctl       = 39
	opPoll        = 40
	opNotifyReply = 41
	opBatchForget = 42
	opFallocate   = 43
	opReadDirPlus = 44
	opLseek       = 46
	opStatx       = 52
)

// maxReplyHeader bounds the part of a reply whose size the request does not give. The longest is a
// symbolic link's target.
const maxReplyHeader = 8192

func isForget(request []byte) bool {
	opcode := copyOf[fuse.InHeader](request).Opcode
	return opcode == opForget || opcode == opBatchForget
}

// answer serves a request. It reports false if a pause has interrupted the request, which must then be
// served again.
func (s *server) answer(request []byte) (answered bool) {
	header := copyOf[fuse.InHeader](request)
	s.children.Load().note(header.Pid)
	if s.interim.blockedUntil(header) != nil && s.answerInterim(header, request) {
		return true
	}
	switch header.Opcode {
	case opRead:
		s.answerRead(copyOf[fuse.ReadIn](request))
	case opSetLkw:
		return s.answerLockWait(copyOf[fuse.LkIn](request))
	case opInterrupt:
		s.interrupt(copyOf[fuse.InterruptIn](request).Unique)
	case opNotifyReply:
		s.kernel.arrivals.deliver(header.Unique, retrievedData(request))
	case opFlush:
		if s.immutable { // go-fuse would accept the flush from declineRequests, which must fail.
			s.kernel.reply(header.Unique, fuse.ENOSYS)
		} else {
			s.answerByProtocol(header, request)
		}
	case opIoctl: // No strake file system supports an ioctl, and the reply could have any size.
		s.kernel.reply(header.Unique, fuse.ENOSYS)
	default:
		s.answerByProtocol(header, request)
	}
	return true
}

func (s *server) answerByProtocol(header *fuse.InHeader, request []byte) {
	size := maxReplyHeader
	switch header.Opcode {
	case opReadDir, opReadDirPlus:
		size += int(copyOf[fuse.ReadIn](request).Size)
	case opGetXattr, opListXattr:
		size += int(copyOf[fuse.GetXAttrIn](request).Size)
	}
	reply := getBuffer(size)
	defer putBuffer(reply)
	n, status := s.protocol.HandleRequest([][]byte{request}, [][]byte{*reply})
	switch {
	case status != fuse.OK:
		s.kernel.reply(header.Unique, status)
	case n > 0:
		s.remember(header, (*reply)[:n])
		_ = s.kernel.write((*reply)[:n]) // The kernel may have given up the request.
	}
}

// answerRead hands the file system's own buffers to the kernel, which go-fuse would first copy.
func (s *server) answerRead(in *fuse.ReadIn) {
	defer s.recoverPanic(in.Unique)
	buffer := getBuffer(int(in.Size))
	defer putBuffer(buffer)
	result, status := s.fs.Read(nil, in, *buffer)
	if status != fuse.OK {
		s.kernel.reply(in.Unique, status)
		return
	}
	defer result.Done()
	if prefetched, ok := result.(*reply); ok {
		s.kernel.reply(in.Unique, fuse.OK, prefetched.parts...)
		return
	}
	data, status := result.Bytes(*buffer)
	s.kernel.reply(in.Unique, status, data)
}

// recoverPanic fails a request whose handler has panicked, as go-fuse does for those that it serves. It must be deferred.
func (s *server) recoverPanic(unique uint64) {
	if cause := recover(); cause != nil {
		s.log.Error("a request has caused a panic", "cause", cause, "stack", string(debug.Stack()))
		s.kernel.reply(unique, fuse.EIO)
	}
}

// lockWait is a request that waits for a lock. Only such requests can be interrupted by a signal. Its flags
// are guarded by server.mu.
type lockWait struct {
	cancel      func()
	interrupted bool // by a signal
	parked      bool // by a pause
}

func (s *server) answerLockWait(in *fuse.LkIn) (answered bool) {
	canceled := make(chan struct{})
	wait := &lockWait{cancel: sync.OnceFunc(func() { close(canceled) })}
	s.mu.Lock()
	if s.paused || s.ended {
		s.mu.Unlock()
		return false
	}
	s.waits[in.Unique] = wait
	s.mu.Unlock()
	s.kernel.awaits(in.Unique) // This makes the kernel resend an interrupt that arrived before the wait was registered.

	status := fuse.EINTR
	if s.interim.awaitReady(&in.InHeader, canceled) {
		status = s.fs.SetLkw(canceled, in)
	}

	s.mu.Lock()
	delete(s.waits, in.Unique)
	mustRepeat := status == fuse.EINTR && wait.parked && !wait.interrupted
	s.mu.Unlock()
	if !mustRepeat {
		s.kernel.reply(in.Unique, status)
	}
	return !mustRepeat
}

func (s *server) interrupt(unique uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if wait := s.waits[unique]; wait != nil {
		wait.interrupted = true
		wait.cancel()
	}
}
