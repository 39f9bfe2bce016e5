package lapse

import (
	"slices"
	"time"

	"strake/files"
	"strake/files/locks"
)

const (
	// Beyond maxSessions or maxLocks, the sessions that ended earliest are evicted.
	maxSessions = 2 * files.MaxNodes
	maxLocks    = 1 << 18
	// maxLater bounds the length of record.later. A record that needs more is forgotten.
	maxLater = 32
	// expectedFor is how long a node counts as likely to return.
	expectedFor = time.Hour
)

// Table has the lapsed locks of a file system: the advisory locks of ended sessions, which their nodes may
// still reclaim. The zero value has none.
type Table struct {
	sessions []*session // in the order of their ends
	byFile   map[files.Inode]map[files.Session]*record
	locks    int // of all sessions
}

// File describes the locks that a session held on one file when the session ended.
type File struct {
	Inode files.Inode
	// Held may be a delegation. The Session of each lock is 0.
	Held locks.Set
	// State is any text that differs once the file was changed, renamed or removed.
	State string
}

type session struct {
	id    files.Session
	heir  files.Session // the session that has reclaimed its locks, or 0
	files []files.Inode
	locks int
}

type record struct {
	File
	endedAt int64     // in Unix nanoseconds
	later   locks.Set // locks that were granted after the session ended, and conflict with Held
}

// Empty reports whether the table knows no ended session.
func (t *Table) Empty() bool { return len(t.sessions) == 0 }

// Add records the end of a session, at a time in Unix nanoseconds. It returns the sessions that were
// evicted to make room.
func (t *Table) Add(id files.Session, list []File, now int64) (forgotten []files.Session) {
	if t.byFile == nil {
		t.byFile = map[files.Inode]map[files.Session]*record{}
	}
	s := &session{id: id}
	for _, f := range list {
		if t.byFile[f.Inode] == nil {
			t.byFile[f.Inode] = map[files.Session]*record{}
		}
		t.byFile[f.Inode][id] = &record{File: f, endedAt: now}
		s.files = append(s.files, f.Inode)
		s.locks += len(f.Held)
	}
	t.sessions = append(t.sessions, s)
	t.locks += s.locks
	for len(t.sessions) > maxSessions || t.locks > maxLocks {
		t.forgetFiles(t.sessions[0])
		forgotten = append(forgotten, t.sessions[0].id)
		t.sessions = t.sessions[1:]
	}
	return forgotten
}

func (t *Table) forgetFiles(s *session) {
	for _, file := range s.files {
		t.forget(file, s.id)
	}
	t.locks -= s.locks
	s.files, s.locks = nil, 0
}

func (t *Table) forget(file files.Inode, id files.Session) {
	delete(t.byFile[file], id)
	if len(t.byFile[file]) == 0 {
		delete(t.byFile, file)
	}
}

// Granted records that an open session has got a lock or a delegation.
func (t *Table) Granted(file files.Inode, l locks.Lock) {
	// The holder's identity does not matter, as long as it differs from that of the lapsed locks.
	l.Session, l.Owner, l.PID = 1, 0, 0
	for id, r := range t.byFile[file] {
		switch {
		case !slices.ContainsFunc(r.Held, l.Conflicts) || slices.Contains(r.later, l):
		case len(r.later) == maxLater:
			t.forget(file, id)
		default:
			r.later = append(r.later, l)
		}
	}
}

// Written records that an open session has taken a file's write lock.
func (t *Table) Written(file files.Inode) { delete(t.byFile, file) }

// Expected reports whether a node may soon reclaim a lock on a file. A delegation would make the reclaim
// impossible, because it hides which locks are granted.
func (t *Table) Expected(file files.Inode, now int64) bool {
	for _, r := range t.byFile[file] {
		if now-r.endedAt < int64(expectedFor) {
			return true
		}
	}
	return false
}

// Proves reports whether session id held lock l when it ended, no conflicting lock was granted since, and
// the file's state is unchanged. l.Session must be 0.
func (t *Table) Proves(id files.Session, file files.Inode, state string, l locks.Lock) bool {
	r := t.byFile[file][id]
	if r == nil || r.State != state {
		return false
	}
	wasHeld := r.Held.Covers(l) || slices.Contains(r.Held, locks.Whole(locks.Delegation, 0, true))
	return wasHeld && !slices.ContainsFunc(r.later, l.Conflicts)
}

// Reclaimed records that a later session has finished reclaiming the locks of an ended session.
func (t *Table) Reclaimed(id, heir files.Session) {
	for _, s := range t.sessions {
		if s.id == id {
			t.forgetFiles(s)
			s.heir = heir
		}
	}
}

// LastHeir returns the latest session that has inherited the locks of session id, or id itself if there is
// none. A node does not know that session if a reply was lost, or if its process has crashed.
func (t *Table) LastHeir(id files.Session) files.Session {
	for _, s := range t.sessions { // An heir ends after the session that it has replaced.
		if s.id == id && s.heir != 0 {
			id = s.heir
		}
	}
	return id
}
