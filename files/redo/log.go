package redo

import (
	"slices"

	"strake/files"
)

// The bounds of one log, which docs/reference/limits.md states.
const (
	MaxBytes   = 1 << 20
	MaxChanges = 16384
)

// Base is the committed version of a file to which a log applies.
type Base struct {
	Version files.Clock
	// Since is the version from which only this node has changed the file.
	Since files.Clock
	Size  uint64
}

// Stamp says which thread has made a change, and the file's times after that change.
type Stamp struct {
	Thread       uint32
	Ctime, Mtime int64
}

// Receipt is the result of the last request that has appended to a file. It is kept across commits, because
// the reply to that request may still be outstanding after a commit.
type Receipt struct{ Request, Offset, Length uint64 }

// Commit describes a commit well enough to recognize its result.
type Commit struct {
	// Session, unless it is 0, keeps the file's write lock until it ends or the commit succeeds.
	Session files.Session
	// Volume and Address locate the first block that the commit adds. They are 0 if it adds none.
	Volume  files.VolumeNumber
	Address files.Address
	Mtime   int64
}

// Summary is what a log says about its file, apart from the content.
type Summary struct {
	Base Base
	// Incomplete says that changes are missing, so that the log cannot restore the file.
	Incomplete bool
	// Changes counts the changes, and Bytes their data.
	Changes, Bytes int
	// Size and Ctime are the file's size and change time after the last change.
	Size  uint64
	Ctime int64
	// Resized says that some change has set the size. Kept is how many bytes of the base are left.
	Resized bool
	Kept    uint64
	// Attributes is the last value given to SetAttributes.
	Attributes []byte
	// Touched says that the content has changed since SetAttributes, most recently at Mtime.
	Touched bool
	Mtime   int64
	// Threads lists the threads that have made the changes.
	Threads []uint32
	Receipt Receipt
	// InDoubt is a commit that was sent after the last change, or nil.
	InDoubt *Commit
}

// Log is a redo log. It is not safe for concurrent use, and only its methods may change it.
type Log struct {
	Summary
	edits   []edit
	dirty   []Run // in order, and not adjacent
	encoded []byte
	saved   int // the length of encoded at the last call of Unsaved
}

// New returns an empty log.
func New(base Base, last Receipt) *Log {
	l := &Log{}
	l.Rebase(base)
	l.Acknowledge(last)
	return l
}

// Rebase records that the changes apply to a version which does not have them yet. Unless that version is
// the present base, the log must have no resize, and the version must be at least Size long.
func (l *Log) Rebase(base Base) {
	l.add(record{kind: baseKind, a: uint64(base.Version), b: uint64(base.Since), c: base.Size})
}

// Fits reports whether the log has room for one more change of the given size.
func (l *Log) Fits(bytes int) bool { return l.Changes < MaxChanges && l.Bytes+bytes <= MaxBytes }

// Write records a write.
func (l *Log) Write(p []byte, off uint64, s Stamp) { l.addChange(writeKind, off, p, s) }

// Resize records a new size.
func (l *Log) Resize(size uint64, s Stamp) { l.addChange(resizeKind, size, nil, s) }

// SetAttributes records the attributes that the next commit must set.
func (l *Log) SetAttributes(encoded []byte, s Stamp) { l.addChange(attributesKind, 0, encoded, s) }

func (l *Log) addChange(k kind, at uint64, data []byte, s Stamp) {
	if !l.Incomplete {
		l.add(record{k, at, uint64(s.Thread), uint64(s.Ctime), uint64(s.Mtime), data})
	}
}

// Acknowledge records the result of an append. An incomplete log keeps it only for the next log.
func (l *Log) Acknowledge(r Receipt) {
	l.Receipt = r
	if !l.Incomplete && r.Request != 0 {
		l.add(record{kind: receiptKind, a: r.Request, b: r.Offset, c: r.Length})
	}
}

// Commit records that a commit may take effect from now on (invariant R3 in doc.go).
func (l *Log) Commit(c Commit) {
	if !l.Incomplete {
		l.add(record{kind: commitKind, a: uint64(c.Session), b: uint64(c.Volume), c: uint64(c.Address), d: uint64(c.Mtime)})
	}
}

// Drop frees the changes, and makes the log incomplete.
func (l *Log) Drop() {
	if !l.Incomplete {
		*l = *New(l.Base, l.Receipt)
		l.add(record{kind: gapKind})
	}
}

// Unsaved returns the encoded log, and how many of its bytes the last call has returned too. The
// bytes never change afterwards.
func (l *Log) Unsaved() (encoded []byte, saved int) {
	saved, l.saved = l.saved, len(l.encoded)
	return l.encoded, saved
}

func (l *Log) add(r record) {
	l.encoded = r.appendTo(l.encoded)
	switch r.kind {
	case baseKind:
		if len(l.edits) == 0 || files.Clock(r.a) != l.Base.Version {
			l.Size, l.Kept = r.c, r.c
		}
		l.Base, l.InDoubt = Base{files.Clock(r.a), files.Clock(r.b), r.c}, nil
	case receiptKind:
		l.Receipt = Receipt{r.a, r.b, r.c}
	case commitKind:
		l.InDoubt = &Commit{files.Session(r.a), files.VolumeNumber(r.b), files.Address(r.c), int64(r.d)}
	case gapKind:
		l.Incomplete = true
	default:
		l.applyChange(r)
	}
}

// applyChange applies a change record, which must be the last record in l.encoded.
func (l *Log) applyChange(r record) {
	l.Changes++
	l.Bytes += len(r.data)
	l.Ctime, l.Mtime = int64(r.c), int64(r.d)
	l.Touched = r.kind != attributesKind
	l.InDoubt = nil
	if thread := uint32(r.b); !slices.Contains(l.Threads, thread) {
		l.Threads = append(l.Threads, thread)
	}
	switch r.kind {
	case writeKind:
		l.applyWrite(edit{offset: r.a, length: uint64(len(r.data)), at: len(l.encoded) - len(r.data)})
	case resizeKind:
		l.applyResize(r.a)
	default:
		l.Attributes = slices.Clone(r.data)
	}
}
