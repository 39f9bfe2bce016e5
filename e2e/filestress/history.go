package filestress

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A file is an array of fixed-size units, called cells here (unrelated to a strake cell). A write fills
// whole cells with its stamp, a number that no other write has. Several cells share a page, so that the
// kernel has to merge writes with what it has cached.
const (
	cellBytes  = 1024
	stampBytes = 8
)

// span is the time of a call, in nanoseconds of the clock that all processes of the machine share.
type span struct{ Start, End int64 }

func now() int64 {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // Linux always has this clock
	return t.Nano()
}

func (s span) overlaps(other span) bool { return s.Start <= other.End && other.Start <= s.End }

func (s span) duration() time.Duration { return time.Duration(s.End - s.Start) }

// relativeTo formats a span in milliseconds since some time.
func (s span) relativeTo(at int64) string {
	return fmt.Sprintf("%9.3f to %9.3f ms", float64(s.Start-at)/1e6, float64(s.End-at)/1e6)
}

// history is what the processes did in one scene. Each scene fills only some of its lists.
type history struct {
	Sessions   []session
	Names      []nameCall
	Records    []logRecord
	Tails      []logTail
	Bytes      []ownByte
	Visits     []visit
	Locks      []lockCall
	Saves      []save
	Batches    []batch
	Releases   []release
	disruption disruption
	// CachedStats counts the stats of a path on the nodes that cache names.
	CachedStats  int
	StalledOpens int
	// Faults describes the violations that a process has detected by itself: results that are wrong
	// whatever the other processes did.
	Faults []string
}

func (h *history) add(other history) {
	h.Sessions = append(h.Sessions, other.Sessions...)
	h.Names = append(h.Names, other.Names...)
	h.Records = append(h.Records, other.Records...)
	h.Tails = append(h.Tails, other.Tails...)
	h.Bytes = append(h.Bytes, other.Bytes...)
	h.Visits = append(h.Visits, other.Visits...)
	h.Locks = append(h.Locks, other.Locks...)
	h.Saves = append(h.Saves, other.Saves...)
	h.Batches = append(h.Batches, other.Batches...)
	h.Releases = append(h.Releases, other.Releases...)
	h.CachedStats += other.CachedStats
	h.StalledOpens += other.StalledOpens
	h.Faults = append(h.Faults, other.Faults...)
}

func (h *history) calls() int {
	n := len(h.Names) + len(h.Records) + len(h.Tails) + len(h.Bytes) + len(h.Visits) + len(h.Locks) + len(h.Saves) + len(h.Releases)
	for _, s := range h.Sessions {
		n += len(s.Accesses)
	}
	for _, b := range h.Batches {
		n += b.Count
	}
	return n
}

// session is the use of one descriptor, from its open to its close. A stat of a path is a session too.
type session struct {
	Worker, Node int
	Inode        uint64
	Flags        int
	Open         span
	// Locked is when the descriptor got a flock that it kept until its close, or 0. The lock is exclusive
	// if the descriptor is writable.
	Locked int64
	// Linked says that the file still had a name after the last access.
	Linked   bool
	Accesses []access
}

func (s *session) writable() bool { return s.Flags&unix.O_ACCMODE != unix.O_RDONLY }

func (s *session) lockedAt(at int64) bool { return s.Locked != 0 && s.Locked <= at }

type accessKind string

const (
	writeCells  accessKind = "write"
	appendCells accessKind = "append"
	storeMapped accessKind = "store"
	truncate    accessKind = "truncate"
	readCells   accessKind = "read"
	loadMapped  accessKind = "load"
	faultMapped accessKind = "SIGBUS" // a load or store found its cell to be past the end
	fstatSize   accessKind = "stat"
	seekEnd     accessKind = "seek to the end"
	// These make the session's earlier changes visible to other nodes. syncWrites, which stands for a
	// rename, a link or O_DSYNC, leaves out the stores into a mapping.
	syncFile   accessKind = "sync"
	syncWrites accessKind = "publish writes"
	closeFile  accessKind = "close"
	lockFile   accessKind = "flock"
)

// access is one call on a descriptor or its mapping.
type access struct {
	Kind accessKind
	Time span
	// Cell is the first cell of the access, or the number of cells that the file has.
	Cell int
	// Count is the number of cells that were written, or that a read asked for.
	Count int
	// Stamp is what was written.
	Stamp uint64
	// Faulted says that a store ended with SIGBUS.
	Faulted bool
	// Seen holds the stamps at the start and at the end of each cell that was read.
	Seen [][2]uint64
}

type nameOp string

const (
	findName      nameOp = "find"      // a stat, or an open without O_CREAT
	findOrCreate  nameOp = "create"    // an open with O_CREAT
	createNew     nameOp = "exclusive" // an open with O_CREAT and O_EXCL, or a link to the process's own temporary file
	removeName    nameOp = "remove"
	renameToOther nameOp = "rename"  // onto the other name of the pair
	replaceName   nameOp = "replace" // a rename of the process's own temporary file onto the name
)

// nameCall is a call that reads or changes a shared name. Names 2n and 2n+1 are a pair.
type nameCall struct {
	Worker, Node int
	Op           nameOp
	Name         int
	Time         span
	Inode        uint64 // the inode that was found, created or moved onto the name
	Errno        unix.Errno
	CachesNames  bool // the caller's node caches names
}

// describe lists the sessions of a file around a time, for the report of a fault.
func describe(sessions []*session, at int64) string {
	const before, after = int64(5e8), int64(1e7)
	var b strings.Builder
	for _, s := range sessions {
		if s.Open.Start > at+after || s.Accesses[len(s.Accesses)-1].Time.End < at-before {
			continue
		}
		fmt.Fprintf(&b, "%s  process %d on node %d opens with flags %#o; linked at its end: %v\n", s.Open.relativeTo(at), s.Worker, s.Node, s.Flags, s.Linked)
		for _, a := range s.Accesses {
			fmt.Fprintf(&b, "%s      %s: cell %d, count %d, stamp %x, seen %x\n", a.Time.relativeTo(at), a.Kind, a.Cell, a.Count, a.Stamp, a.Seen)
		}
	}
	return b.String()
}
