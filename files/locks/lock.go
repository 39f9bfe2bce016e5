package locks

import (
	"math"

	"strake/files"
	"strake/proto/filespb"
)

// Kind says by which rules a lock conflicts with others.
type Kind uint32

// The values are stored. Locks of different kinds never conflict, except for Delegation.
const (
	// Flock is a lock of flock(2).
	Flock Kind = 1
	// Range is a lock of fcntl(2).
	Range Kind = 2
	// OneNode restricts a file to one node, where any number of programs may hold it.
	OneNode Kind = 3
	// Group has two sides, the exclusive and the shared. It conflicts only with locks of the other side.
	Group Kind = 4
	// Delegation stands for all locks that a node may grant by itself, and so conflicts with every lock of another node.
	Delegation Kind = 5
	// Write is a file's write lock. It is not an advisory lock, but nodes wait for it in the same queue.
	Write Kind = 6
)

// End is the last byte of a lock that reaches to the end of any file.
const End = math.MaxInt64

// Lock is a lock that is held or wanted.
type Lock struct {
	Session files.Session
	// Owner identifies the holder within its node: a process for most locks of fcntl, and otherwise an open file.
	Owner     uint64
	Kind      Kind
	Exclusive bool
	// First and Last are the bytes that it covers. Only a Range lock covers less than 0 to End.
	First, Last uint64
	PID         uint32 // of the process that took it; 0 if unknown
	// Closing says that a descriptor of its file was just closed. If that was the last one, the lock is about to be released.
	Closing bool
}

// Whole returns a lock on a whole file.
func Whole(kind Kind, owner uint64, exclusive bool) Lock {
	return Lock{Owner: owner, Kind: kind, Exclusive: exclusive, Last: End}
}

// SameOwner reports whether one lock would replace the other where they overlap.
func (l Lock) SameOwner(other Lock) bool {
	return l.Session == other.Session && l.Owner == other.Owner && l.Kind == other.Kind
}

// SameProcess reports whether two locks are known to belong to one process.
func (l Lock) SameProcess(other Lock) bool {
	return l.Session == other.Session && l.PID == other.PID && l.PID != 0
}

func (l Lock) overlaps(other Lock) bool { return l.First <= other.Last && other.First <= l.Last }

// Conflicts reports whether two locks cannot both be held.
func (l Lock) Conflicts(other Lock) bool {
	otherNode := l.Session != other.Session
	switch {
	case l.Kind == Write || other.Kind == Write:
		return l.Kind == other.Kind && otherNode
	case l.Kind == Delegation || other.Kind == Delegation:
		return otherNode
	case l.Kind != other.Kind || l.SameOwner(other):
		return false
	case l.Kind == OneNode:
		return otherNode
	case l.Kind == Group:
		return l.Exclusive != other.Exclusive
	}
	return l.overlaps(other) && (l.Exclusive || other.Exclusive)
}

// Advisory reports whether a program can hold the lock.
func (l Lock) Advisory() bool {
	return Flock <= l.Kind && l.Kind <= Group && l.First <= l.Last && l.Last <= End
}

// Of returns the lock in a message, which may be nil.
func Of(m *filespb.Lock) Lock {
	return Lock{
		Session:   files.Session(m.GetSession()),
		Owner:     m.GetOwner(),
		Kind:      Kind(m.GetKind()),
		Exclusive: m.GetExclusive(),
		First:     m.GetFirst(),
		Last:      m.GetLast(),
		PID:       m.GetPid(),
		Closing:   m.GetClosing(),
	}
}

// In returns a copy of the lock that belongs to the given session.
func (l Lock) In(session files.Session) Lock {
	l.Session = session
	return l
}

// Message is the inverse of Of.
func (l Lock) Message() *filespb.Lock {
	return &filespb.Lock{
		Session:   uint64(l.Session),
		Owner:     l.Owner,
		Kind:      uint32(l.Kind),
		Exclusive: l.Exclusive,
		First:     l.First,
		Last:      l.Last,
		Pid:       l.PID,
		Closing:   l.Closing,
	}
}
