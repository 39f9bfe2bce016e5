package filework

import (
	"context"
	"math"
	"slices"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"

	"strake/files"
	"strake/files/locks"
	"strake/files/node"
	"strake/internal/call"
	"strake/internal/errs"
)

// lockedBytes is the number of bytes of rangeFile that are locked, alone or together.
const lockedBytes = 2

// hold is a lock from its grant to its release. Its times are those of the model's clock.
type hold struct {
	locks.Lock
	file sharedFile
	by   *program
	// sessions are those that the node had while it asked for the lock. The lock belongs to one of them.
	sessions []files.Session

	asked, granted      int64
	releasing, released int64 // each is 0 until its event has happened
}

// Made implements node.Program. Each hold is a program of its own, whose thread has its owner's number.
func (h *hold) Made(ctx context.Context) bool {
	id, _ := call.CallerOf(ctx)
	return uint64(id.Thread) == h.Owner
}

// context returns the context of the program's calls.
func (h *hold) context() context.Context {
	return call.WithCaller(background, call.Caller{Thread: uint32(h.Owner)})
}

// lostAt returns the time from which the lock may have ended with its session, or math.MaxInt64.
func (h *hold) lostAt() int64 {
	at := int64(math.MaxInt64)
	for _, session := range h.sessions {
		if ended := h.by.endedAt[session]; ended != 0 {
			at = min(at, ended)
		}
	}
	return at
}

func (h *hold) mayBeLost() bool { return h.lostAt() != math.MaxInt64 }

// conflicts does not use the rules of package locks, which it checks.
func (h *hold) conflicts(other *hold) bool {
	return h.file == other.file && (h.Exclusive || other.Exclusive) && h.First <= other.Last && other.First <= h.Last
}

// superseded reports whether a lock that conflicts with held has been granted after it, in a session that
// is still alive.
func (m *Model) superseded(held *hold) bool {
	return slices.ContainsFunc(m.holds, func(next *hold) bool { return next.granted > held.granted && next.conflicts(held) && !next.mayBeLost() })
}

func (m *Model) newOwner() uint64 {
	m.owners++
	return m.owners
}

// wholeLock returns a lock that covers all registers of a shared file.
func (p *program) wholeLock(f sharedFile, exclusive bool) *hold {
	h := &hold{Lock: locks.Whole(locks.Flock, p.newOwner(), exclusive), file: f, by: p}
	if f == rangeFile {
		h.Kind, h.Last = locks.Range, lockedBytes-1
	}
	return h
}

// useLock takes a random lock, uses the registers that it guards, and releases it.
func (p *program) useLock() {
	held := p.wholeLock(flockFile+sharedFile(p.Rand.IntN(2)), p.Chance(750))
	if held.file == rangeFile && p.Chance(600) {
		held.First = p.Rand.Uint64N(lockedBytes)
		held.Last = held.First
	}
	h, err := p.openShared(held.file, true)
	if err != nil {
		return
	}
	if p.Chance(300) { // Only taking the lock makes other nodes' writes during this pause visible.
		p.pause(2 * time.Second)
	}
	wait, timeout := node.WaitInQueue, time.Minute
	switch p.Rand.IntN(4) {
	case 0:
		wait = node.NoWait
	case 1:
		timeout = p.Between(0, 100*time.Millisecond)
	}
	ctx, cancel := p.cell.WithTimeout(background, timeout)
	defer cancel()
	if p.lock(ctx, h, held, wait) != nil {
		_ = h.Close(background) // nothing was written
		return
	}
	written := p.useGuarded(h, held)
	if p.unlockAndClose(h, held) == nil {
		p.acknowledge(written)
	}
}

// lock takes a lock, and records the grant.
func (p *program) lock(ctx context.Context, h *node.Handle, held *hold, wait node.Wait) error {
	held.asked = p.tick()
	firstSession := max(0, len(p.link.sessions)-1)
	err := h.Lock(ctx, held.Lock, held, wait)
	errno, _ := err.(syscall.Errno)
	p.Note("lock", held.Owner, uint64(held.file), uint64(errs.KindOf(err)), uint64(errno))
	switch {
	case err != nil && h.Holds(held.Lock):
		p.Fail("F-locks: owner %d has a lock after the error %v", held.Owner, err)
	case errno != 0 && (errno != syscall.EAGAIN || wait != node.NoWait):
		p.Fail("F-locks: owner %d, which has no other lock, is refused with %v", held.Owner, err)
	case err != nil && ctx.Err() != nil:
		p.Rare("a wait for a lock given up")
	case err == nil:
		held.granted = p.tick()
		held.sessions = slices.Clone(p.link.sessions[firstSession:])
		p.countHandover(held)
		p.holds = append(p.holds, held)
	}
	return err
}

func (p *program) countHandover(next *hold) {
	for _, last := range slices.Backward(p.holds) {
		if !last.conflicts(next) {
			continue
		}
		if last.releasing == 0 {
			p.Rare("a lock passed on after its session ended")
		} else if last.by != p {
			p.Rare("a lock passed to another node")
		}
		return
	}
}

// unlockAndClose releases a lock, sometimes only by closing the file. It returns an error unless the file's
// changes are committed.
func (p *program) unlockAndClose(h *node.Handle, held *hold) error {
	held.releasing = p.tick()
	p.Note("unlock", held.Owner)
	if p.Chance(700) {
		_ = h.Unlock(background, held.Lock) // The close repeats its error.
		held.released = p.tick()
		p.pause(500 * time.Millisecond) // The next holder must not depend on the close.
	}
	err := h.Close(background)
	if held.released == 0 {
		held.released = p.tick()
	}
	return err
}

// lockCall is the grant or the release of a hold, by its index.
type lockCall struct {
	hold  int
	grant bool
}

// CheckLocks checks the history of the locks.
func (m *Model) CheckLocks() {
	var calls []porcupine.Operation
	for i, h := range m.holds {
		lostAt := h.lostAt()
		if lostAt < h.granted { // A node cannot know that its session has just ended.
			m.Rare("excused: a lock granted just after its session ended")
			continue
		}
		calls = append(calls, porcupine.Operation{Input: lockCall{i, true}, Call: h.asked, Return: h.granted})
		release := porcupine.Operation{Input: lockCall{i, false}, Call: lostAt, Return: math.MaxInt64}
		if h.releasing != 0 {
			release.Call = min(lostAt, h.releasing)
		}
		if h.released != 0 {
			release.Return = h.released
		}
		if release.Call != math.MaxInt64 { // Otherwise its node has died, and its session has not ended.
			calls = append(calls, release)
		}
	}
	model := porcupine.Model{
		Init:  func() any { return []int(nil) },
		Step:  func(state, input, _ any) (bool, any) { return m.stepLocks(state.([]int), input.(lockCall)) },
		Equal: func(a, b any) bool { return slices.Equal(a.([]int), b.([]int)) },
	}
	m.checkOrder("F-locks", model, calls, maxSearchSteps)
}

// stepLocks returns whether a call is possible while some locks are held, and those that are held after it, in order.
func (m *Model) stepLocks(held []int, c lockCall) (possible bool, next []int) {
	at, found := slices.BinarySearch(held, c.hold)
	if !c.grant {
		return found, slices.DeleteFunc(slices.Clone(held), func(i int) bool { return i == c.hold })
	}
	conflict := slices.ContainsFunc(held, func(i int) bool { return m.holds[i].conflicts(m.holds[c.hold]) })
	return !conflict, slices.Insert(slices.Clone(held), at, c.hold)
}
