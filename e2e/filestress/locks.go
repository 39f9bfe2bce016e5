package filestress

import (
	"fmt"

	"golang.org/x/sys/unix"
)

const (
	lockedFile = "locked"
	// lockedBytes is the part of the file that ranges are taken from.
	lockedBytes = 4
	// Each process opens the file lockSessions times, and makes lockSteps calls each time.
	lockSessions, lockSteps = 3, 12
)

// lockKind says which call takes a lock. A process with one descriptor is a different owner for each kind.
type lockKind int

const (
	flock lockKind = iota
	posixLock
	openFileLock
	lockKinds
)

func (k lockKind) String() string { return [...]string{"flock", "POSIX", "OFD"}[k] }

type lockMode byte

const (
	unlocked lockMode = iota
	shared
	exclusive
)

func (m lockMode) String() string { return [...]string{"unlock", "shared", "exclusive"}[m] }

// lockRequest sets the mode of an owner's lock on some bytes. A flock covers only the byte 0.
type lockRequest struct {
	Kind        lockKind
	Mode        lockMode
	First, Last int
	Waits       bool
	// Tests only asks whether a lock of fcntl would be refused.
	Tests bool
}

// send makes the call. It fails with EAGAIN if the lock is refused, or would be.
func (l lockRequest) send(fd int) error {
	for {
		if err := l.sendOnce(fd); err != unix.EINTR { // The Go runtime sends signals to its own threads.
			return err
		}
	}
}

func (l lockRequest) sendOnce(fd int) error {
	if l.Kind == flock {
		how := [...]int{unix.LOCK_UN, unix.LOCK_SH, unix.LOCK_EX}[l.Mode]
		if !l.Waits {
			how |= unix.LOCK_NB
		}
		return unix.Flock(fd, how)
	}
	set, wait, test := unix.F_SETLK, unix.F_SETLKW, unix.F_GETLK
	if l.Kind == openFileLock {
		set, wait, test = unix.F_OFD_SETLK, unix.F_OFD_SETLKW, unix.F_OFD_GETLK
	}
	lock := unix.Flock_t{Type: [...]int16{unix.F_UNLCK, unix.F_RDLCK, unix.F_WRLCK}[l.Mode], Start: int64(l.First), Len: int64(l.Last - l.First + 1)}
	switch {
	case l.Waits:
		return unix.FcntlFlock(uintptr(fd), wait, &lock)
	case !l.Tests:
		return unix.FcntlFlock(uintptr(fd), set, &lock)
	}
	if err := unix.FcntlFlock(uintptr(fd), test, &lock); err != nil || lock.Type == unix.F_UNLCK {
		return err
	}
	return unix.EAGAIN
}

// lockCall is a request with its outcome. A close is recorded as one request for each kind of lock, which
// releases all locks of that kind.
type lockCall struct {
	Worker, Node int
	Request      lockRequest
	Time         span
	Refused      bool
	// Closed has the modes of the bytes that a close has released.
	Closed [lockedBytes]lockMode
}

// locker is a worker with the locked file open.
type locker struct {
	*worker
	fd   int
	held [lockKinds][lockedBytes]lockMode
}

func takeLocks(w *worker) {
	for range lockSessions {
		l := &locker{worker: w, fd: w.openFile(lockedFile, unix.O_RDWR)}
		for range lockSteps {
			l.call(l.randomRequest())
		}
		at := w.closeFile(l.fd)
		for kind := range lockKinds {
			l.Locks = append(l.Locks, lockCall{Worker: w.Worker, Node: w.Node, Request: releaseAll(kind), Time: at, Closed: l.held[kind]})
		}
	}
}

func releaseAll(kind lockKind) lockRequest {
	if kind == flock {
		return lockRequest{Kind: flock}
	}
	return lockRequest{Kind: kind, Last: lockedBytes - 1}
}

// randomRequest returns a request that waits only if the process holds nothing, so that there is no deadlock.
func (l *locker) randomRequest() lockRequest {
	var holding []lockKind
	for kind := range lockKinds {
		if l.held[kind] != [lockedBytes]lockMode{} {
			holding = append(holding, kind)
		}
	}
	if len(holding) > 0 && l.rand.IntN(2) == 0 {
		return releaseAll(holding[0])
	}
	r := lockRequest{Kind: lockKind(l.rand.IntN(int(lockKinds))), Mode: shared + lockMode(l.rand.IntN(2))}
	r.Waits = len(holding) == 0 && l.rand.IntN(2) == 0
	if r.Kind == flock {
		return r
	}
	r.First = l.rand.IntN(lockedBytes)
	r.Last = r.First + l.rand.IntN(lockedBytes-r.First)
	switch n := l.rand.IntN(5); {
	case r.Waits:
	case n == 0:
		r.Tests = true
	case n == 1 && len(holding) > 0:
		r.Kind, r.Mode = max(posixLock, holding[len(holding)-1]), unlocked
	}
	return r
}

func (l *locker) call(r lockRequest) {
	at, errno := timed(func() error { return r.send(l.fd) })
	refused := errno == unix.EAGAIN && !r.Waits && r.Mode != unlocked
	if !refused {
		l.expect(fmt.Sprintf("the request %+v", r), errno)
	}
	converts := r.Kind == flock && l.held[flock][0] != unlocked
	l.record(r, at, refused)
	if refused && converts { // It is not defined whether the old lock is still there.
		at.End = l.must("unlock", func() error { return releaseAll(flock).send(l.fd) }).End
		l.record(releaseAll(flock), at, false)
	}
}

func (l *locker) record(r lockRequest, at span, refused bool) {
	l.Locks = append(l.Locks, lockCall{Worker: l.Worker, Node: l.Node, Request: r, Time: at, Refused: refused})
	for i := r.First; i <= r.Last && !refused && !r.Tests; i++ {
		l.held[r.Kind][i] = r.Mode
	}
}
