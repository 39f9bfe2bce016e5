package filework

import (
	"hash/maphash"
	"math"
	"slices"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/files"
)

const (
	nameCount = 4
	// unknownInode stands for a file whose creator never got the reply.
	unknownInode = math.MaxUint64
)

// Model knows what a file system may hold. Its logical clock counts the events that it observes.
type Model struct {
	*des.Loop
	Cache bool
	// Teams says that the nodes upgrade the file system, and use ACLs and a directory's quota.
	Teams bool
	// Scarce says that the cell or the quota may be too full for a new name.
	Scarce bool
	Ops    int // operations that nodes have begun
	// Resting makes the nodes begin no more operations, and Done says that the faults have ended and those nodes are dead.
	Resting, Done bool
	// Exposed is called when a node holds an advisory lock or a write lease, and so a fault would matter most.
	Exposed func(cell *simclient.Client, sessionEnded func() bool)

	// expired is when a name server last ended a session. 0 means never.
	expired time.Duration
	// endedAt has the clock at which a name server first ended each session. The end of the session may be
	// lost if the name server fails.
	endedAt map[files.Session]int64

	clock       int64
	seed        maphash.Seed
	files       map[files.Inode]*history
	calls       []porcupine.Operation
	snapshots   []*snapshot
	watchedDirs []*watchedDir
	team        team

	records   [sharedFiles][]*record // the records of the log file and of the slot file
	owners    uint64                 // counts the owners of locks
	holds     []*hold
	revisions []revision
	jobs      []*job // by machine
}

// NewModel returns the Model of an empty file system.
func NewModel(l *des.Loop, cache bool) *Model {
	return &Model{Loop: l, Cache: cache, seed: maphash.MakeSeed(), files: map[files.Inode]*history{}, endedAt: map[files.Session]int64{}}
}

// SessionExpired records that a name server is about to end a session.
func (m *Model) SessionExpired(session files.Session) {
	m.expired = m.Now
	m.sessionEnds(session)
}

func (m *Model) sessionEnds(session files.Session) {
	if m.endedAt[session] == 0 {
		m.endedAt[session] = m.tick()
	}
}

func (m *Model) tick() int64 {
	m.clock++
	return m.clock
}

// history holds the contents that a file's writers have given it, whether or not they were committed.
type history struct {
	versions []uint64 // hashes
	acks     []ack
}

// ack is a close or a sync that has succeeded.
type ack struct {
	at      int64
	version int
}

func (m *Model) file(inode files.Inode) *history {
	if m.files[inode] == nil {
		m.files[inode] = &history{}
		if !m.Cache {
			m.wrote(inode, nil)
		}
	}
	return m.files[inode]
}

// wrote records a new version, and returns its number.
func (m *Model) wrote(inode files.Inode, content []byte) int {
	h := m.file(inode)
	h.versions = append(h.versions, maphash.Bytes(m.seed, content))
	return len(h.versions) - 1
}

func (m *Model) acknowledged(inode files.Inode, version int) {
	h := m.file(inode)
	h.acks = append(h.acks, ack{m.tick(), version})
}

// checkContent checks a read of a whole file. since is the time at which the read began.
func (m *Model) checkContent(property string, inode files.Inode, since int64, content []byte) {
	h, oldest := m.file(inode), 0
	for _, a := range h.acks {
		if a.at < since {
			oldest = max(oldest, a.version)
		}
	}
	if sum := maphash.Bytes(m.seed, content); !slices.Contains(h.versions[oldest:], sum) {
		m.Fail("%s: inode %d reads as version %d (%d bytes), and version %d of %d was acknowledged", property, inode,
			slices.Index(h.versions, sum), len(content), oldest, len(h.versions))
	}
}

// The operations on names.
const (
	create = iota
	lookup
	rename
	remove
)

type nameCall struct{ op, name, to int }

type outcome struct {
	known bool
	inode files.Inode
	errno syscall.Errno
}

// begin records a call. Until end is called, it may take effect at any later time, or never.
func (m *Model) begin(c nameCall) (end func(inode files.Inode, err error)) {
	i := len(m.calls)
	m.calls = append(m.calls, porcupine.Operation{Input: c, Call: m.tick(), Output: outcome{}, Return: math.MaxInt64})
	return func(inode files.Inode, err error) {
		errno, refused := err.(syscall.Errno)
		m.Note("name", uint64(c.op), uint64(c.name), uint64(inode), uint64(errno))
		if err == nil || refused {
			m.calls[i].Output, m.calls[i].Return = outcome{true, inode, errno}, m.tick()
		}
	}
}

func (m *Model) step(state, input, output any) (bool, any) {
	names, c, got := state.([nameCount]files.Inode), input.(nameCall), output.(outcome)
	old, want := names[c.name], syscall.Errno(0)
	switch {
	case c.op == create && old != 0:
		want = syscall.EEXIST
	case c.op == create && m.Scarce && got.errno == syscall.ENOSPC:
		want = syscall.ENOSPC
	case c.op == create && got.known:
		names[c.name] = got.inode
	case c.op == create:
		names[c.name] = unknownInode
	case old == 0:
		want = syscall.ENOENT
	case c.op == lookup:
		names[c.name] = got.inode
		if old != unknownInode && old != got.inode {
			return false, state
		}
	case c.op == rename:
		names[c.name] = 0
		names[c.to] = old
	default:
		names[c.name] = 0
	}
	return !got.known || got.errno == want, names
}

// CheckNames checks the history of the names. In a cache, names also change without any call.
func (m *Model) CheckNames() {
	calls := slices.DeleteFunc(m.calls, func(o porcupine.Operation) bool { return o.Input.(nameCall).op == lookup && !o.Output.(outcome).known })
	model := porcupine.Model{Init: func() any { return [nameCount]files.Inode{} }, Step: m.step}
	if !m.Cache {
		m.checkOrder("F-names", model, calls, maxSearchSteps)
	}
}
